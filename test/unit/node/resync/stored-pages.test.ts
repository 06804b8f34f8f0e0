import { expect, test } from "vitest";
import { ByteWriter } from "../../../../src/core/encoding/codec.ts";
import { encodeScanResponse } from "../../../../src/core/messages/response.ts";
import { StoredPages } from "../../../../src/node/resync/stored-pages.ts";
import { addressOf, writeOf } from "../support.ts";

function payloadOf(values: Readonly<Record<string, string>>): Uint8Array {
  const writer = new ByteWriter();
  const entries = Object.entries(values).map(([name, value]) => ({
    key: addressOf(name),
    record: writeOf(name, value).record,
  }));
  encodeScanResponse(writer, { kind: "ok", value: { entries, ended: false } });
  return writer.written();
}

test("the same page of another source comes without its entries, one with another value in full", () => {
  const stored = new StoredPages();
  const entriesOf = (values: Readonly<Record<string, string>>): number => {
    const answer = stored.decode(payloadOf(values));
    if (answer.kind !== "ok") throw new Error(answer.reason);
    expect(answer.value).toMatchObject({ ended: false, through: addressOf("b"), records: 2 });
    stored.add(answer.value);
    return answer.value.entries.length;
  };
  expect(entriesOf({ a: "1", b: "1" })).toBe(2);
  expect(entriesOf({ a: "1", b: "1" })).toBe(0);
  expect(entriesOf({ a: "1", b: "2" })).toBe(2);
  expect(entriesOf({ a: "1", b: "1" })).toBe(0);
});
