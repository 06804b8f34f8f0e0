import { expect, test } from "vitest";
import { parseAddress } from "../../../../../src/core/address.ts";
import { parseNodeId } from "../../../../../src/core/ids.ts";
import { addressesIn, addressHeaders } from "../../../../../src/node/io/peer/member-addresses.ts";

const entry = (id: string, address: string) => [parseNodeId(id), parseAddress(address)] as const;

test("member addresses round-trip through headers", () => {
  const addresses = new Map([entry("n1", "10.0.0.1:7180"), entry("n2", "[fd00::2]:7180")]);
  expect(addressesIn(addressHeaders(addresses))).toEqual(addresses);
  expect(addressHeaders(new Map())).toEqual({});
});

test("the member address header is truncated to 4 KiB if 64 members have maximum-length host names", () => {
  const host = "h".repeat(253);
  const all = Array.from({ length: 64 }, (_, index) => entry(`n${index}`, `${host}:7180`));
  const headers = addressHeaders(new Map(all));
  expect(Object.values(headers).join().length).toBeLessThanOrEqual(4_096);
  // 15 entries of about 260 bytes fit.
  expect([...addressesIn(headers)]).toEqual(all.slice(0, 15));
});

test.each([undefined, "", "n1", "n1=", "=10.0.0.1:7180", "N 1=10.0.0.1:7180", "n1=10.0.0.1:99999"])(
  "a missing or invalid member address header yields no addresses: %j",
  (text) => {
    expect(addressesIn({ "kv-peer-addresses": text })).toEqual(new Map());
  },
);

test("an invalid entry in the member address header is skipped, and the others are kept", () => {
  const header = "n1=nowhere,n2=10.0.0.2:7180";
  expect([...addressesIn({ "kv-peer-addresses": header })]).toEqual([entry("n2", "10.0.0.2:7180")]);
});
