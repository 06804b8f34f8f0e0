import { performance } from "node:perf_hooks";
import type { RequestHead } from "./request-head.ts";

/** Version, trace, parent and flags; a version after 00 may say more (W3C Trace Context, 3.2). */
const TRACEPARENT =
  /^(?!ff)([0-9a-f]{2})-((?!0{32})[0-9a-f]{32}-(?!0{16})[0-9a-f]{16}-[0-9a-f]{2})(-.*)?$/;

/** The `traceparent` that the answer repeats. Undefined if the request has none or an invalid one: none is made up. */
export function traceparentOf({ headers }: RequestHead): string | undefined {
  const given = headers["traceparent"];
  if (typeof given !== "string") return undefined;
  const [, version, known, more] = TRACEPARENT.exec(given) ?? [];
  if (known === undefined || (version === "00" && more !== undefined)) return undefined;
  return `00-${known}`;
}

/** Where the time of an answer went, as `Server-Timing` tells it. */
export class Timing {
  readonly #startedAt = performance.now();
  #told = "";
  #part: "body" | "quorum" | undefined;
  #partAt = 0;

  /** Begins to time a part of the work. The part ends when the next one begins or the answer is sent. */
  begin(part: "body" | "quorum"): void {
    const now = performance.now();
    this.#end(now);
    this.#part = part;
    this.#partAt = now;
  }

  text(): string {
    const now = performance.now();
    this.#end(now);
    return `${this.#told}total;dur=${tenths(now - this.#startedAt)}`;
  }

  #end(now: number): void {
    if (this.#part === undefined) return;
    this.#told += `${this.#part};dur=${tenths(now - this.#partAt)}, `;
    this.#part = undefined;
  }
}

/** Put together from whole numbers: `toFixed` is slow enough to matter in every answer. */
function tenths(ms: number): string {
  const whole = Math.round(ms * 10);
  return `${Math.floor(whole / 10)}.${whole % 10}`;
}
