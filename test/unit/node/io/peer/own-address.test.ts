// A node advertises no address that its peers cannot use: a wildcard, or loopback if they are on other hosts.
import { expect, test } from "vitest";
import { addressText, parseAddress } from "../../../../../src/core/address.ts";
import { parseNodeId } from "../../../../../src/core/ids.ts";
import { ownAddressIn } from "../../../../../src/node/io/peer/peer-transport.ts";

test.each([
  ["10.0.0.1:7180", "10.0.0.2:7180", "10.0.0.1:7180"],
  ["127.0.0.1:7180", "127.0.0.1:7181", "127.0.0.1:7180"],
  ["localhost:7180", "10.0.0.2:7180", undefined],
  ["0.0.0.0:7180", "n2:7180", undefined],
  ["[::1]:7180", "n2:7180", undefined],
])("a node at %s with a peer at %s advertises %s", (own, other, advertised) => {
  const members = [own, other].map((text, index) => ({
    id: parseNodeId(`n${index + 1}`),
    address: parseAddress(text),
  }));
  const address = ownAddressIn(members, parseNodeId("n1"));
  expect(address && addressText(address)).toBe(advertised);
});
