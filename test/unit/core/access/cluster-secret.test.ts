// During a secret rotation, a node has two secrets: index 0 is the current one and 1 the previous.
// `found(peer, index)` records which one a peer uses; `signer` is the index used for signing.

import { expect, test } from "vitest";
import { ClusterSecret } from "../../../../src/core/access/cluster-secret.ts";
import { parseNodeId } from "../../../../src/core/ids.ts";

const N1 = parseNodeId("n1");
const N2 = parseNodeId("n2");

test("during a secret rotation, a node signs with the previous secret while any member has only that one", () => {
  const secret = new ClusterSecret("new", "old");
  expect(secret.signer).toBe(0);
  secret.noteSecretOf(N1, 1);
  secret.noteSecretOf(N2, 1);
  expect(secret.signer).toBe(1);
  secret.noteSecretOf(N1, 0);
  expect(secret.signer).toBe(1);
  secret.forget(N2);
  expect(secret.signer).toBe(0);
});

// `macKeys` lists the accepted secrets. A node that rotates from having no secret has undefined as its
// previous one.
test("ClusterSecret.macKeys replaces a missing secret with the given fallback", () => {
  expect(new ClusterSecret("new", undefined).macKeys("berlin")).toEqual(["new", "berlin"]);
  expect(new ClusterSecret(undefined).macKeys("")).toEqual([""]);
});
