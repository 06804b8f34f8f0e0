export class RespError {
  readonly message: string;

  constructor(message: string) {
    this.message = message;
  }
}

/**
 * Splits a byte stream into Redis responses: simple strings, errors, integers and bulk strings. No
 * command used here returns an array.
 */
export class RespReader {
  #rest: Buffer = Buffer.alloc(0);

  /** @returns the responses that are complete now. */
  push(chunk: Buffer): readonly unknown[] {
    this.#rest = this.#rest.byteLength === 0 ? chunk : Buffer.concat([this.#rest, chunk]);
    const answers: unknown[] = [];
    for (let one = this.#next(); one !== undefined; one = this.#next()) answers.push(one.answer);
    return answers;
  }

  #next(): { answer: unknown } | undefined {
    const lineEnd = this.#rest.indexOf("\r\n");
    if (lineEnd === -1) return undefined;
    const kind = String.fromCharCode(this.#rest[0] ?? 0);
    const line = this.#rest.toString("latin1", 1, lineEnd);
    const after = lineEnd + 2;
    if (kind !== "$") {
      this.#rest = this.#rest.subarray(after);
      return { answer: kind === "-" ? new RespError(line) : kind === ":" ? Number(line) : line };
    }
    const bytes = Number(line);
    // A value that does not exist has the length -1 and nothing behind it.
    const end = bytes < 0 ? after : after + bytes + 2;
    if (this.#rest.byteLength < end) return undefined;
    const value = bytes < 0 ? null : this.#rest.subarray(after, after + bytes);
    this.#rest = this.#rest.subarray(end);
    return { answer: value };
  }
}
