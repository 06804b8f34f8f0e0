import { expect, test } from "vitest";
import { KvError } from "../../../../../src/core/errors.ts";
import { parseWriteId } from "../../../../../src/core/ids.ts";
import { BatchItemParser } from "../../../../../src/node/http/request/batch-items.ts";
import { derivedIdOf, withBatchIds } from "../../../../../src/node/http/request/idempotency-key.ts";

const UUID = "7f3c2a10-5b1e-4c7d-9a44-0e8f6d2b1c55";
/** The expected ids are those of release 0.12.0. They never change, because a retry may reach another release. */
const ID = parseWriteId("idem.c.0b5a3ae5310967e1a74ace5c56a17c4d");

function idOf({ key = "payment-17", user = "ann", more = {} } = {}): string | undefined {
  return derivedIdOf({ request: { headers: { "idempotency-key": key, ...more } }, user });
}

test.each(["", '""'])("the empty key %j is refused, because a retry would apply twice", (key) => {
  expect(() => idOf({ key })).toThrow("Idempotency-Key is empty");
});

test.for([{}, { key: '"payment-17"' }, { more: { "kv-write-id": "proxy.1", "kv-attempt": "2" } }])(
  "%j is the same write",
  (change) => {
    expect(idOf(change)).toBe(ID);
  },
);

test.for([{ key: '"ä, '.repeat(1_000) }, { user: "bob" }])(
  "another key or user has another id (%#)",
  (change) => {
    expect([ID, undefined]).not.toContain(idOf(change));
  },
);

test("a client's own write id takes precedence", () => {
  expect(idOf({ more: { "kv-write-id": UUID } })).toBeUndefined();
});

test("the writes of a batch get the same ids in any order", () => {
  const cases = [
    [{ op: "increment", key: "a", by: 1 }, `${ID}:2`],
    [{ op: "increment", key: "a", by: 2 }, `${ID}:3`],
    [{ op: "increment", key: "a", by: 3 }, `${ID}:1`],
    [{ op: "increment", key: "a", by: 4 }, ID],
    [{ op: "put", key: "a", value: "v", ttl: 5, contentType: "text/plain" }, `${ID}:2`],
    [{ op: "put", key: "a", value: "w", ttl: null }, ID],
    [{ op: "delete", key: "a", ifMatch: '"1"' }, `${ID}:1`],
    [{ op: "put", key: "b", value: "v" }, ID],
    [{ op: "get", key: "a" }, undefined],
    [{ op: "delete", key: "a", writeId: "own" }, "own"],
  ] as const;
  for (const ordered of [cases, cases.toReversed()]) {
    const parser = new BatchItemParser({ writeId: ID, attempt: 1 }, {});
    const parsed = ordered.map(([operation], at) => parser.parse(operation, at));
    const ids = withBatchIds(parsed, ID).map((item) =>
      item instanceof KvError || item.kind === "read" ? undefined : item.writeId,
    );
    expect(ids).toEqual(ordered.map(([, id]) => id));
  }
});
