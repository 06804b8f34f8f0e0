import { expect, test } from "vitest";
import { checkMirrorExposure } from "../../../../src/cli/users/open-cluster.ts";
import type { KvClient } from "../../../../src/client/client.ts";

const OPEN = { clients: "any", users: null };

function check(scheme: string, access: object): Promise<void> {
  const client = { admin: { cluster: async () => ({ access }) } } as unknown as KvClient;
  const { signal } = new AbortController();
  return checkMirrorExposure([`${scheme}://east`], {
    client,
    endpoints: [`${scheme}://west`],
    signal,
  });
}

test("an open site gets no mirror if it has credentials for the other one", async () => {
  await expect(check("http", { ...OPEN, hasMirrorTokens: true })).rejects.toThrow("needs a token");
  await expect(check("https", OPEN)).rejects.toThrow("may require client certificates");
});

test.for([
  ["http", OPEN],
  ["https", { ...OPEN, users: "mark", hasMirrorTokens: true }],
  ["https", { ...OPEN, clients: "verified" }],
] as const)("a mirror exposes nothing over %s with %j", async ([scheme, access]) => {
  await expect(check(scheme, access)).resolves.toBeUndefined();
});
