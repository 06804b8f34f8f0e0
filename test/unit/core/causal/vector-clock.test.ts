// Replays the worked example at the top of `vector-clock.ts`, with the functions that sequencers and replicas run.

import { readFileSync } from "node:fs";
import { expect, test } from "vitest";
import {
  coversEntries,
  NOTHING_SEEN,
  type CausalContext,
} from "../../../../src/core/causal/vector-clock.ts";
import { utf8 } from "../../../../src/core/encoding/bytes.ts";
import { NO_TIMESTAMP, type HlcTimestamp } from "../../../../src/core/hlc.ts";
import { parseActorId, parseBucketName, parseKey, parseWriteId } from "../../../../src/core/ids.ts";
import { recordKey } from "../../../../src/core/record-key.ts";
import { recentOf } from "../../../../src/core/version/recent-writes.ts";
import { clientContext } from "../../../../src/core/version/siblings/client-context.ts";
import type { SiblingsRecord } from "../../../../src/core/version/siblings/siblings-record.ts";
import { mergeSiblings } from "../../../../src/core/version/siblings/siblings.ts";
import { actorFor, successor } from "../../../../src/core/version/siblings/successor.ts";
import { writeIdentity } from "../../../../src/core/version/write-identity.ts";

const SOURCE = new URL("../../../../src/core/causal/vector-clock.ts", import.meta.url);
const KEY = recordKey(parseBucketName("carts"), parseKey(utf8("ada")));
const ACTORS = {
  Sx: parseActorId("1".repeat(24)),
  Sy: parseActorId("2".repeat(24)),
  Sz: parseActorId("3".repeat(24)),
} as const;

interface Step {
  readonly text: string;
  readonly record: SiblingsRecord;
}

/** A client that has read the record of `before` writes Dn through a node that has the same record. */
function write(node: keyof typeof ACTORS, n: number, before?: Step): Step {
  const context = before === undefined ? NOTHING_SEEN : clientContext(before.record);
  const clock = NO_TIMESTAMP;
  const actor = actorFor(ACTORS[node], before?.record, { context, clock, hasSentContext: true });
  const timestamp = n as HlcTimestamp;
  const writeId = parseWriteId(`D${n}`);
  const content = { value: utf8(writeId), contentType: undefined, contentEncoding: undefined };
  const version = { actor, timestamp, writeId, content, expiresAt: undefined };
  const recent = recentOf(timestamp, writeIdentity({ writeId, content, ttlSeconds: undefined }));
  const record = successor(KEY, before?.record, { version, context, recent, clock });
  return { text: `${node} writes ${writeId}${contextText(context)}`, record };
}

function contextText(context: CausalContext): string {
  const seen = Object.entries(ACTORS).filter(([, actor]) => context.has(actor));
  if (seen.length === 0) return "";
  return ` with ${seen.map(([node, actor]) => `${node}:${context.get(actor)}`).join(" ")}`;
}

function namesOf({ siblings }: Pick<SiblingsRecord, "siblings">): string {
  return siblings.map(({ version }) => version.writeId).join(" ");
}

function rowOf({ text, record }: Step): readonly string[] {
  const entries = Object.values(ACTORS).map((actor) => {
    const entry = record.entries.find((it) => it.actor === actor);
    return entry === undefined ? "" : `${entry.discarded} [${namesOf(entry)}]`;
  });
  return [text, ...entries, namesOf(record) + contextText(clientContext(record))];
}

const d1 = write("Sx", 1);
const d2 = write("Sx", 2, d1);
const d3 = write("Sy", 3, d2);
const d4 = write("Sz", 4, d2);
const merged = { text: "merge of the last two", record: mergeSiblings(KEY, d3.record, d4.record) };
const d5 = write("Sx", 5, merged);

test("the table of the worked example shows the record after each step", () => {
  const [, ...rows] = readFileSync(SOURCE, "utf8")
    .split("\n")
    .filter((line) => line.startsWith("//") && line.includes(" | "))
    .map((line) =>
      line
        .slice(2)
        .split("|")
        .map((cell) => cell.trim()),
    );
  expect(rows).toEqual([d1, d2, d3, d4, merged, d5].map(rowOf));
});

test("D3 and D4 are concurrent, and no earlier record changes that of D5", () => {
  expect(coversEntries(d3.record, d4.record.entries)).toBe(false);
  expect(coversEntries(d4.record, d3.record.entries)).toBe(false);
  for (const { record } of [d1, d2, d3, d4, merged]) {
    expect(coversEntries(d5.record, record.entries)).toBe(true);
    expect(mergeSiblings(KEY, record, d5.record).bytes).toEqual(d5.record.bytes);
  }
});
