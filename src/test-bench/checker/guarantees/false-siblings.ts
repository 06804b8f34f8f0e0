import { Evidence } from "../evidence.ts";
import type { Finding, History } from "../history.ts";
import { indexed } from "../indexed/indexed-history.ts";
import type { Sighting, SiblingHistory } from "../indexed/sibling-history.ts";
import { quoted, wording } from "../wording.ts";

/**
 * Siblings are concurrent: a version never appears together with one that its writer had seen. A writer has
 * seen the versions that its causal context covers. If blind writes overwrite, it has also seen the versions that
 * enough replicas had returned or acknowledged before the write was called. No get returns one write twice, or a version that an
 * acknowledged delete had removed.
 */
export function falseSiblings(history: History): Finding {
  const evidence = new Evidence("false-siblings");
  for (const key of indexed(history).siblings) {
    for (const sighting of key.gets) check(key, sighting, evidence);
    for (const stored of key.records)
      checkSuperseded(key, { operation: undefined, siblings: stored }, evidence);
  }
  return evidence.finding();
}

function check(key: SiblingHistory, sighting: Sighting, evidence: Evidence): void {
  const { operation, siblings } = sighting;
  const versions = new Set(siblings.map(({ version }) => version));
  if (versions.size < siblings.length) {
    evidence.violation(
      key.key,
      [operation],
      () => `The get [${operation?.call}, ${operation?.end}] shows one write twice.`,
    );
  }
  checkSuperseded(key, sighting, evidence);
}

function checkSuperseded(key: SiblingHistory, sighting: Sighting, evidence: Evidence): void {
  const { operation, siblings } = sighting;
  for (const { sibling, by } of key.deleted(sighting)) {
    const where =
      operation === undefined ? "A replica" : `The get [${operation.call}, ${operation.end}]`;
    evidence.violation(
      key.key,
      [by, operation],
      () =>
        `${where} has ${quoted(sibling.version)} (${sibling.dot}), which ${wording(by)} had removed.`,
    );
  }
  if (siblings.length < 2) return;
  evidence.examine();
  for (const sibling of siblings) {
    const others = siblings.filter((other) => other !== sibling);
    for (const other of key.superseded(sibling, others)) {
      const write = key.writes.get(sibling.version)?.attempts[0];
      const where =
        operation === undefined ? "A replica" : `The get [${operation.call}, ${operation.end}]`;
      evidence.violation(
        key.key,
        [write, operation],
        () =>
          `${where} has ${quoted(other.version)} (${other.dot}) beside ${quoted(sibling.version)} (${sibling.dot}), ` +
          `whose writer had seen it.`,
      );
    }
  }
}
