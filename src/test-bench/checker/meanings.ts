import type { Finding, Violation } from "./history.ts";

/** What a violation of each checker means. One bug trips several checkers, so the easiest to understand come first. */
const MEANINGS = new Map([
  ["transaction-invariants", "atomic reads that show part of a transaction"],
  ["regular", "stale reads"],
  ["set-full", "lost or missing writes"],
  ["durability", "acknowledged writes that replicas lost"],
  ["lost-siblings", "lost concurrent writes"],
  ["mutual-exclusion", "two holders of one lock"],
  ["fencing-tokens", "fencing tokens that did not grow"],
  ["lock-refusals", "free locks that were refused, or leases that ended early"],
  ["unwritten", "values that no client wrote"],
  ["outcome-honesty", "rejected writes that took effect"],
  ["one-effect", "writes that took effect twice"],
  ["no-late-effect", "writes that took effect after their call had succeeded"],
  ["atomic-counter", "counter values that repeated or went back"],
  ["counter", "wrong counter values"],
  ["monotonic-reads", "reads that went back in time"],
  ["no-resurrection", "old values that came back"],
  ["read-your-writes", "clients that missed their own writes"],
  ["session-monotonic-reads", "clients whose reads went back in time"],
  ["session-floor", "reads older than their session token"],
  ["monotonic-writes", "writes of one client applied out of order"],
  ["writes-follow-reads", "writes ordered before what their client had read"],
  ["write-order", "writes applied out of order"],
  ["false-siblings", "superseded values returned as siblings"],
  ["one-dot", "different writes with the same version"],
  ["sibling-bound", "more siblings than the limit"],
  ["convergence", "replicas that did not converge"],
  ["linearizable-register", "operations that are not linearizable"],
  ["strict-serializable", "transactions that are not strictly serializable"],
  ["expiry", "values that expired early or late"],
  ["counter-bounds", "counter limits that were crossed or wrongly enforced"],
  ["counter-order", "lost or doubled increments"],
  ["counter-retries", "retried increments with different results"],
  ["lease-length", "leases that outlived their TTL"],
  ["lease-renewal", "renewals or releases of a lease that had ended"],
  ["one-document", "conflicting cluster configurations"],
  ["revived-keys", "deleted keys that an abandoned write brought back"],
  ["followers", "changes that a subscriber missed"],
  ["backup-totals", "backups that show part of a transaction"],
  ["availability", "failed operations during a fault that must be tolerated"],
  ["liveness", "failed or slow operations while no fault was active"],
  ["recovery", "failures to recover after the faults"],
  ["process-health", "crashes or logged bugs"],
]);

export function meaningOf(checker: string): string {
  return MEANINGS.get(checker) ?? `violations of ${checker}`;
}

/** The violated findings. In each, violations with fewer unknown outcomes, and then fewer operations, come first. */
export function clearestFirst(findings: readonly Finding[]): readonly Finding[] {
  const order = [...MEANINGS.keys(), ...findings.map(({ checker }) => checker)];
  const unknowns = ({ operations }: Violation): number =>
    operations.filter(({ outcome }) => outcome === "unknown").length;
  return findings
    .filter(({ verdict }) => verdict === "false")
    .sort((a, b) => order.indexOf(a.checker) - order.indexOf(b.checker))
    .map((finding) => ({
      ...finding,
      violations: finding.violations.toSorted(
        (a, b) => unknowns(a) - unknowns(b) || a.operations.length - b.operations.length,
      ),
    }));
}
