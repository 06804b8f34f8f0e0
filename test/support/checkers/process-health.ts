import { Evidence } from "../../../src/test-bench/checker/evidence.ts";
import type { Finding } from "../../../src/test-bench/checker/history.ts";

export interface NodeExit {
  readonly at: number;
  /** `code 1`, `SIGKILL`. */
  readonly how: string;
  /** The harness stopped the process, or injected a fault that makes it exit. */
  readonly expected: boolean;
}

export interface NodeEvents {
  readonly node: string;
  readonly exits: readonly NodeExit[];
  /** Lines of its log and of its standard error. */
  readonly log: Iterable<string>;
}

/** Patterns that the log of a healthy node never contains. */
const SYMPTOMS = [
  /unhandled ?(promise ?)?rejection/i,
  /"msg":"bug"/,
  /uncaught ?exception/i,
  /\bassert(ion)?( ?error| failed| violated)/i,
  /\bMaxListenersExceededWarning\b/,
  /heap out of memory/i,
] as const;

/** How much of a log line is kept as evidence: its beginning. */
const EVIDENCE_CHARS_MAX = 300;

/** No node exits unexpectedly, and none logs a bug. */
export function processHealth(nodes: readonly NodeEvents[]): Finding {
  const evidence = new Evidence("process-health");
  for (const { node, exits, log } of nodes) {
    evidence.examine();
    for (const { at, how, expected } of exits) {
      if (expected) continue;
      evidence.violation(node, [], () => `${node} exited unexpectedly at ${at}, ${how}.`);
    }
    for (const line of log) {
      if (!SYMPTOMS.some((symptom) => symptom.test(line))) continue;
      const excerpt = line.slice(0, EVIDENCE_CHARS_MAX);
      evidence.violation(node, [], () => `${node} reported a bug: ${excerpt}`);
    }
  }
  return evidence.finding();
}
