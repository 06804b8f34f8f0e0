import { performance } from "node:perf_hooks";
import type { RequestHead } from "./request-head.ts";
import { parseTraceparent } from "../../../core/trace-context.ts";

// The two headers with which a client follows a request: `traceparent` (W3C Trace Context) and `Server-Timing`.

/** Version, trace id, parent id and flags. Versions after 00 may append fields (W3C Trace Context, 3.2). */
const TRACEPARENT =
  /^(?!ff)([0-9a-f]{2})-((?!0{32})[0-9a-f]{32}-(?!0{16})[0-9a-f]{16}-[0-9a-f]{2})(-.*)?$/;

/** The `traceparent` to echo in the response. Undefined if it is missing or invalid; the node never generates one. */
export function traceparentOf({ headers }: RequestHead): string | undefined {
  const header = headers["traceparent"];
  if (typeof header !== "string") return undefined;
  if (!header.includes(",")) return validTraceparent(header);
  // The client and an instrumentation of its HTTP library may each add the header, and the values arrive joined by
  // commas. The last one is the innermost span. If they name different traces, none is used.
  const all = header.split(",").map((one) => validTraceparent(one.trim()));
  const traceIds = new Set(all.map((one) => one && parseTraceparent(one).traceId));
  return traceIds.size === 1 ? all.at(-1) : undefined;
}

function validTraceparent(header: string): string | undefined {
  const [, version, known, more] = TRACEPARENT.exec(header) ?? [];
  if (known === undefined || (version === "00" && more !== undefined)) return undefined;
  return `00-${known}`;
}

/** Measures the phases of a request for the `Server-Timing` header. */
export class Timing {
  readonly #startedAt = performance.now();
  #finished = "";
  #phase: "body" | "quorum" | undefined;
  #phaseAt = 0;

  /** Starts timing a phase, which ends when the next one starts or the response is sent. */
  begin(phase: "body" | "quorum"): void {
    const now = performance.now();
    this.#end(now);
    this.#phase = phase;
    this.#phaseAt = now;
  }

  text(): string {
    const now = performance.now();
    this.#end(now);
    return `${this.#finished}total;dur=${tenths(now - this.#startedAt)}`;
  }

  #end(now: number): void {
    if (this.#phase === undefined) return;
    this.#finished += `${this.#phase};dur=${tenths(now - this.#phaseAt)}, `;
    this.#phase = undefined;
  }
}

/** Formats with integer arithmetic, because `toFixed` is slow enough to matter on every response. */
function tenths(ms: number): string {
  const rounded = Math.round(ms * 10);
  return `${Math.floor(rounded / 10)}.${rounded % 10}`;
}
