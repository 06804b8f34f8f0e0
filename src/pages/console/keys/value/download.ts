import type { Found } from "../../../../client/responses/reading.ts";
import type { ByteText } from "../names/byte-text.ts";
import { labelOf } from "../names/label.ts";

/** Saves the value as a file, byte for byte as it is stored. */
export function download(
  key: ByteText,
  { value, contentType }: Pick<Found, "value" | "contentType">,
) {
  const type = contentType ?? "application/octet-stream";
  const url = URL.createObjectURL(new Blob([new Uint8Array(value)], { type }));
  const link = document.createElement("a");
  link.href = url;
  link.download =
    labelOf(key)
      .split("/")
      .findLast((part) => part !== "") ?? "value";
  link.click();
  // The download may start after a delay, so keep the URL valid for a while.
  setTimeout(() => URL.revokeObjectURL(url), 60_000);
}
