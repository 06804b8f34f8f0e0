import { Evidence } from "../evidence.ts";
import type { Finding, History } from "../history.ts";
import { indexed } from "../indexed/indexed-history.ts";
import type { KeyHistory } from "../indexed/key-history.ts";
import { quoted, wording } from "../wording.ts";

/**
 * If all attempts at a version returned `not-applied`, it is never read and no replica stores it at the
 * end. (The literature calls such a read an aborted read.)
 */
export function outcomeHonesty(history: History): Finding {
  const evidence = new Evidence("outcome-honesty");
  for (const key of indexed(history).keys.values()) checkKey(key, evidence);
  return evidence.finding();
}

function checkKey(key: KeyHistory, evidence: Evidence): void {
  for (const version of key.versions.values()) {
    const { attempts, reads } = version;
    if (attempts.length === 0 || version.effective > 0) continue;
    evidence.examine();
    const refused = attempts[0];
    const read = reads[0];
    const stored = key.finals.find((it) => it.version === version);
    if (read !== undefined) {
      evidence.violation(
        key.key,
        [refused, read],
        () => `${wording(refused)}, and yet it was read: ${wording(read)}.`,
      );
    } else if (stored !== undefined) {
      evidence.violation(
        key.key,
        [refused],
        () => `${wording(refused)}, and yet replica ${stored.node} holds ${quoted(version.id)}.`,
      );
    }
  }
}
