import { Evidence } from "../evidence.ts";
import type { Finding, History, Operation } from "../history.ts";
import { indexed } from "../indexed/indexed-history.ts";
import type { Sighting, SiblingHistory, SiblingWrite } from "../indexed/sibling-history.ts";
import { quoted, wording } from "../wording.ts";

/**
 * In buckets that keep siblings nothing that was acknowledged disappears unless a write that had seen it superseded
 * it. This includes durability, read after write, and reads that never go back. A get must show a version, or something that may
 * have superseded it, if before the get was called
 *
 * - W replicas had acknowledged the version, with R + W > N, or
 * - another get had shown it and ended, with R + R' > N.
 *
 * In the same way, what all replicas together hold in the end must account for every acknowledged
 * version, if the replicas were dumped.
 *
 * Versions whose write renounced durability may disappear, because power loss may take them. So may those that have
 * expired, because replicas drop them.
 *
 * @param clockAhead how far the clocks of nodes were ahead of the history's, at most: what expires does so earlier then
 */
export function lostSiblings(history: History, { clockAhead = 0 } = {}): Finding {
  const evidence = new Evidence("lost-siblings");
  const { siblings, replicas } = indexed(history);
  for (const key of siblings) {
    for (const get of key.gets) check(key, get, { clockAhead, evidence });
    if (replicas.length > 0) check(key, key.final, { clockAhead, evidence });
    else evidence.undecided();
  }
  return evidence.finding();
}

function check(
  key: SiblingHistory,
  sighting: Sighting,
  { clockAhead, evidence }: { readonly clockAhead: number; readonly evidence: Evidence },
): void {
  const { operation, siblings } = sighting;
  evidence.examine();
  const shown = new Set(siblings.map(({ version }) => version));
  const covered = key.maySupersede(sighting, clockAhead);
  for (const write of key.writes.values()) {
    if (!write.sync || shown.has(write.id) || covered.has(write)) continue;
    const proof = proofOf(write, operation);
    if (proof === undefined) continue;
    const found = siblings.map(({ version }) => quoted(version)).join(", ");
    const where =
      operation === undefined
        ? "no replica holds it at the end"
        : `the get [${operation.call}, ${operation.end}] does not show it`;
    evidence.violation(
      key.key,
      [proof, operation],
      () =>
        `${quoted(write.id)} is lost: ${wording(proof)} proves that it was stored, but ${where}, or any version ` +
        `that supersedes it; found instead: ${found === "" ? "nothing" : found}.`,
    );
  }
}

/** The operation that proves that this get, or the replicas in the end, must account for the version. */
function proofOf(write: SiblingWrite, get: Operation | undefined): Operation | undefined {
  if (get === undefined) return write.acknowledgements[0];
  const { n, r, call } = get;
  const isBefore = ({ end = Infinity }: Operation): boolean => end < call;
  return (
    write.acknowledgements.find((it) => isBefore(it) && it.w + r > n) ??
    write.gets.find((it) => isBefore(it) && it.r + r > n)
  );
}
