// The headers that peers exchange when they connect.
import { expect, test } from "vitest";
import type { NodeInfo } from "../../../../../src/core/releases/node-info.ts";
import { nodeInfoHeaders, nodeInfoIn } from "../../../../../src/node/io/peer/node-info-headers.ts";

const HANDSHAKE: NodeInfo = {
  release: "0.2.0",
  // When an earlier release last used the sender's data directory, or 0 if none did.
  since: 1_797_920_000_000,
  identity: "0123456789abcdef",
  directoryId: "1111111111111111",
  // The ids of the receiver's data directories that the sender has seen.
  remembered: ["2222222222222222", "3333333333333333"],
};
const HEADERS = nodeInfoHeaders(HANDSHAKE);

test("the peer handshake round-trips through headers, with or without a cluster identity", () => {
  expect(nodeInfoIn(HEADERS)).toEqual(HANDSHAKE);
  const withoutIdentity = { ...HANDSHAKE, since: 0, identity: undefined };
  expect(nodeInfoIn(nodeInfoHeaders(withoutIdentity))).toEqual(withoutIdentity);
});

test("a peer of release 0.1.0 has no handshake fields", () => {
  expect(nodeInfoHeaders(undefined)).toEqual({});
  expect(nodeInfoIn({ "kv-peer-version": "9" })).toBeUndefined();
});

test("the peer handshake accepts a later release with a suffix", () => {
  const later = { ...HANDSHAKE, release: "12.0.3-rc.1" };
  expect(nodeInfoIn(nodeInfoHeaders(later))).toEqual(later);
});

// Without a valid release and time, the whole handshake is undefined. Otherwise only the invalid part is dropped.
test.each([
  ["a malformed release", { "kv-peer-release": "newest" }, undefined],
  ["an overlong release", { "kv-peer-release": `${"1".repeat(99)}.0.0` }, undefined],
  ["no release", { "kv-peer-release": undefined }, undefined],
  ["a time before 1970", { "kv-peer-since": "-1" }, undefined],
  ["an out-of-range time", { "kv-peer-since": "9".repeat(99) }, undefined],
  [
    "a malformed cluster identity",
    { "kv-peer-identity": "blue" },
    { ...HANDSHAKE, identity: undefined },
  ],
  [
    "a malformed data directory id",
    { "kv-peer-directory": "blue" },
    { ...HANDSHAKE, directoryId: undefined },
  ],
  [
    "a malformed list of data directory ids",
    { "kv-peer-remembered": "1,2" },
    { ...HANDSHAKE, remembered: undefined },
  ],
])("an invalid handshake header is treated as absent: %s", (_name, headers, expected) => {
  expect(nodeInfoIn({ ...HEADERS, ...headers })).toEqual(expected);
});
