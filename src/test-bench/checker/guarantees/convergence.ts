import { Evidence } from "../evidence.ts";
import type { Finding, History } from "../history.ts";
import { indexed } from "../indexed/indexed-history.ts";
import type { KeyHistory } from "../indexed/key-history.ts";
import { quoted } from "../wording.ts";

/**
 * At the end, all N replicas of a key store identical bytes. A history gives N but not which nodes are the replicas,
 * so a key on fewer than N nodes is a violation. Without dumps of the replicas the verdict is `unknown`.
 */
export function convergence(history: History): Finding {
  const evidence = new Evidence("convergence");
  const { keys, replicas } = indexed(history);
  for (const key of keys.values()) {
    if (replicas.length === 0) evidence.undecided();
    else checkKey(key, history.n ?? key.n, evidence);
  }
  return evidence.finding();
}

function checkKey(key: KeyHistory, n: number, evidence: Evidence): void {
  const { finals } = key;
  const first = finals[0];
  if (first === undefined) return;
  evidence.examine();
  const other = finals.find((it) => it.record.digest !== first.record.digest);
  if (other !== undefined) {
    const same = other.record.version === first.record.version ? " of the same version" : "";
    evidence.violation(
      key.key,
      [first.version.attempted, other.version.attempted],
      () =>
        `Replicas hold different bytes${same}: ${first.node} ${quoted(first.record.version)} with digest ` +
        `${first.record.digest}, ${other.node} ${quoted(other.record.version)} with digest ${other.record.digest}.`,
    );
  } else if (finals.length < n) {
    const nodes = finals.map((it) => it.node).join(", ");
    evidence.violation(
      key.key,
      [first.version.attempted],
      () => `${finals.length} of ${n} replicas hold the key: only ${nodes}.`,
    );
  }
}
