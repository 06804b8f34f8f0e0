import { STATUS_CODES } from "node:http";

/** Characters that are invalid in a header value; node:http rejects the same ones. */
const INVALID_CHARACTER = /[^\t\x20-\x7e\x80-\xff]/;

interface Head {
  readonly statusLine: string;
  readonly lines: Line[];
}

/** The header at one position in the previous response. */
interface Line {
  name: string;
  value: string;
  /** The preceding CRLF, the name and the colon. */
  prefix: string;
  text: string;
}

/**
 * Serialises status lines and headers for the fast path, which serves simple key requests without node:http. Most
 * headers equal those at the same position in the previous response with the same status, so they are reused without
 * being validated or concatenated again.
 */
export class ResponseHeads {
  readonly #byStatus = new Map<number, Head>();

  /**
   * @param headers names, each followed by its value
   * @returns the status line and the headers, without the end of the last line
   */
  text(status: number, headers: readonly string[]): string {
    const { statusLine, lines } = this.#previousHead(status);
    let text = statusLine;
    for (let at = 0; at < headers.length; at += 2) {
      const line = (lines[at / 2] ??= { name: "", value: "", prefix: "", text: "" });
      const name = headers[at] ?? "";
      const value = headers[at + 1] ?? "";
      if (name !== line.name || value !== line.value) rewrite(line, name, value);
      text += line.text;
    }
    return text;
  }

  #previousHead(status: number): Head {
    let head = this.#byStatus.get(status);
    if (head === undefined) {
      head = { statusLine: flat("HTTP/1.1 ", `${status} ${STATUS_CODES[status]}`), lines: [] };
      this.#byStatus.set(status, head);
    }
    return head;
  }
}

function rewrite(line: Line, name: string, value: string): void {
  if (INVALID_CHARACTER.test(value))
    throw new Error(`'${name}' contains a character that is invalid in a header`);
  if (name !== line.name) line.prefix = flat("\r\n", name, ": ");
  line.name = name;
  line.value = value;
  line.text = line.prefix + value;
}

/** Builds a flat string. With `+`, V8 would build a rope and traverse it for every response. */
function flat(...parts: readonly string[]): string {
  return parts.join("");
}
