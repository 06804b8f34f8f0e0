import { readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { KvClient } from "../../../../src/client/client.ts";
import { applyEdit } from "../../../../src/client/crdt/edit.ts";
import { stampOf } from "../../../../src/client/crdt/origin.ts";
import { contentOf, stateOf, type StoredValue } from "../../../../src/client/crdt/read.ts";
import type { CrdtType } from "../../../../src/client/crdt/state.ts";
import { decode, encode } from "../../../../src/client/crdt/stored-form.ts";
import { utf8 } from "../../../../src/core/encoding/bytes.ts";
import type { HlcTimestamp } from "../../../../src/core/hlc.ts";
import type { ActorId } from "../../../../src/core/ids.ts";
import { dotText } from "../../../../src/core/version/dot.ts";
import { subActorOf } from "../../../../src/core/version/siblings/sub-actors.ts";
import { FakeNode, found } from "../../../support/fakes/fake-node.ts";

interface Fixture {
  readonly type: CrdtType;
  readonly content: Readonly<Record<string, number>>;
  readonly siblings: readonly { readonly version: string; readonly value: string }[];
}

/** Stored data. Add to it for a new version of the form, and never change it. */
const FIXTURES = readFileSync("test/released/sets-and-counts.jsonl", "utf8")
  .trimEnd()
  .split("\n")
  .map((line) => JSON.parse(line) as Fixture);

const ACTOR = "0123456789abcdef00001001" as ActorId;

function stored(text: string, timestamp: number): StoredValue {
  const version = dotText({ actor: ACTOR, timestamp: timestamp as HlcTimestamp });
  return { value: utf8(text), contentType: undefined, version };
}

function added(values: readonly StoredValue[], id: string, amount = 1): string {
  const edit = { kind: "add", amounts: new Map([["apples", amount]]) } as const;
  return encode(applyEdit(stateOf("counts", values), edit, { id }));
}

test.for(FIXTURES)("the siblings of a $type that 0.13.0 stored are read", (fixture) => {
  const { type, siblings, content } = fixture;
  const values = siblings.map(({ version, value }) => ({ ...stored(value, 0), version }));
  expect(Object.fromEntries(contentOf(type, values))).toEqual(content);
  for (const { value } of siblings) expect(encode(decode(type, utf8(value)))).toBe(value);
});

test("the reference's example has the content that it states", () => {
  const page = readFileSync("docs/reference/sets-and-counts.md", "utf8");
  const [, example = ""] = /```json\n(.*?)```/s.exec(page) ?? [];
  expect([...contentOf("counts", [stored(example, 1)])].join(" ")).toBe("apples,4 pears,1");
});

test("an actor and its sub-actors are one origin, whose name never changes", () => {
  for (const actor of [ACTOR, subActorOf(ACTOR, 0), subActorOf(ACTOR, 31)]) {
    const stamp = stampOf(dotText({ actor, timestamp: 77 as HlcTimestamp }));
    expect(stamp).toEqual({ origin: "0123456789abcdef.35t", timestamp: 77 });
  }
});

test("additions count in a value that was copied from a key with later timestamps", () => {
  const copy = stored(added([stored(added([], "a"), 9_000)], "b"), 10);
  const siblings = [stored(added([copy], "c"), 11), stored(added([copy], "d"), 12)];
  expect(contentOf("counts", siblings).get("apples")).toBe(4);
});

test("a count cannot leave the safe integers", () => {
  const full = stored(added([], "a", 2 ** 52), 1);
  expect(() => added([full], "b")).toThrow("would exceed 2^52");
});

test.for([
  ['"version":1', '"version":2', "reads only version 1: upgrade it"],
  ['["apples",1]', '["apples",-1]', "damaged"],
  ['"changes":[]', '"changes":[["id",3,"a"]]', "damaged"],
  ['"items":[]', '"items":{}', "damaged"],
] as const)("a value with %s as %s is refused", ([valid, invalid, message]) => {
  expect(() => decode("counts", utf8(added([], "a").replace(valid, invalid)))).toThrow(message);
});

test("a node of 0.12.0 serves reads, and a change fails before it writes", async () => {
  await using node = await FakeNode.open(() => found(added([], "a"), { "kv-context": "c" }));
  await using kv = new KvClient({ endpoints: [node.url] });
  expect((await kv.counts("carts").get("ada")).get("apples")).toBe(1);
  await expect(kv.counts("carts").add("ada", "apples")).rejects.toMatchObject({
    code: "upgrade-incomplete",
    outcome: "not-applied",
  });
  expect(node.requests.map(({ method }) => method)).toEqual(["GET", "GET"]);
});
