import { hex } from "../../../../../core/encoding/bytes.ts";

const BYTES_A_LINE = 16;

/** Formats bytes like `hexdump -C`: the offset, 16 bytes in hex, and their printable characters. */
export function hexLines(bytes: Uint8Array): readonly string[] {
  return Array.from({ length: Math.ceil(bytes.length / BYTES_A_LINE) }, (_, line) => {
    const at = line * BYTES_A_LINE;
    const some = bytes.subarray(at, at + BYTES_A_LINE);
    const digits = hex(some)
      .replace(/../g, "$& ")
      .padEnd(BYTES_A_LINE * 3);
    const text = Array.from(some, (byte) =>
      byte >= 0x20 && byte < 0x7f ? String.fromCharCode(byte) : ".",
    );
    return `${at.toString(16).padStart(8, "0")}  ${digits} ${text.join("")}`;
  });
}
