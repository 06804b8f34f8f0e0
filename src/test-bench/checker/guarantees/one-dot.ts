import { Evidence } from "../evidence.ts";
import type { Finding, History, SeenSibling } from "../history.ts";
import { indexed } from "../indexed/indexed-history.ts";
import { quoted } from "../wording.ts";

/** A dot identifies one version permanently: even an actor that has lost its state never reuses a dot. */
export function oneDot(history: History): Finding {
  const evidence = new Evidence("one-dot");
  for (const { key, gets, records } of indexed(history).siblings) {
    const named = new Map<string, SeenSibling>();
    for (const siblings of [...gets.map((get) => get.siblings), ...records]) {
      for (const sibling of siblings) {
        const before = named.get(sibling.dot);
        if (before === undefined) named.set(sibling.dot, sibling);
        else if (before.version !== sibling.version || before.timestamp !== sibling.timestamp) {
          evidence.violation(
            key,
            [],
            () =>
              `Dot ${sibling.dot} names two versions: ${quoted(before.version)} and ${quoted(sibling.version)}.`,
          );
        }
      }
    }
    evidence.examine(named.size);
  }
  return evidence.finding();
}
