/** What a server of NATS sends: a message with its payload, or any other line. */
export interface NatsFrame {
  /** `MSG`, `HMSG`, `PING`, `+OK`, `-ERR`, `INFO` */
  readonly kind: string;
  readonly line: string;
  /** With the headers, if the message has any. */
  readonly payload: Buffer;
}

const NOTHING = Buffer.alloc(0);

/** Splits a NATS server's byte stream into frames. */
export class NatsReader {
  #rest: Buffer = NOTHING;

  /** @returns the frames that are complete now. */
  push(chunk: Buffer): readonly NatsFrame[] {
    this.#rest = this.#rest.byteLength === 0 ? chunk : Buffer.concat([this.#rest, chunk]);
    const frames: NatsFrame[] = [];
    for (let one = this.#next(); one !== undefined; one = this.#next()) frames.push(one);
    return frames;
  }

  #next(): NatsFrame | undefined {
    const lineEnd = this.#rest.indexOf("\r\n");
    if (lineEnd === -1) return undefined;
    const line = this.#rest.toString("latin1", 0, lineEnd);
    const words = line.split(" ");
    const [kind = ""] = words;
    const after = lineEnd + 2;
    const hasPayload = kind === "MSG" || kind === "HMSG";
    const end = hasPayload ? after + Number(words.at(-1)) + 2 : after;
    if (this.#rest.byteLength < end) return undefined;
    const payload = hasPayload ? this.#rest.subarray(after, end - 2) : NOTHING;
    this.#rest = this.#rest.subarray(end);
    return { kind, line, payload };
  }
}
