import { Evidence } from "../evidence.ts";
import type { Finding, History } from "../history.ts";
import { indexed } from "../indexed/indexed-history.ts";
import type { FinalRecord, KeyHistory } from "../indexed/key-history.ts";
import { precedes, type VersionHistory } from "../indexed/version-history.ts";
import { quoted, wording } from "../wording.ts";

/**
 * Every acknowledged `sync` write is still stored at the end, or was superseded. The superseding version must have a
 * greater timestamp (or an equal one, with a tie-break deciding), and must not precede it in real time. `convergence`
 * checks which replicas store it. Without dumps of the replicas the verdict is `unknown`.
 */
export function durability(history: History): Finding {
  const evidence = new Evidence("durability");
  const { keys, replicas } = indexed(history);
  for (const key of keys.values()) {
    if (key.acknowledged.length === 0) continue;
    if (replicas.length === 0) evidence.undecided();
    else checkKey(key, evidence);
  }
  return evidence.finding();
}

function checkKey(key: KeyHistory, evidence: Evidence): void {
  const { final } = key;
  for (const version of key.acknowledged) {
    evidence.examine();
    const why = whyLost(version, final);
    if (why === undefined) continue;
    evidence.violation(
      key.key,
      [version.ackedBy, final?.version.ackedBy ?? final?.version.attempted],
      () => `${wording(version.ackedBy)} was acknowledged and is lost: ${why}.`,
    );
  }
}

function whyLost(version: VersionHistory, final: FinalRecord | undefined): string | undefined {
  if (final === undefined) return "no replica holds anything";
  if (final.version === version) return undefined;
  const { node, record } = final;
  const newest = `the newest that any replica holds is ${quoted(record.version)} at ${node}, timestamp ${record.timestamp}`;
  if (version.timestamp !== undefined && record.timestamp < version.timestamp) return newest;
  if (precedes(final.version, version)) return `${newest}, acknowledged before this one was called`;
  return undefined;
}
