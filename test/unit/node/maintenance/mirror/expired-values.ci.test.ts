import { expect, test } from "vitest";
import type { User } from "../../../../../src/core/access/users.ts";
import { DEFAULT_BUCKET, MODES, type Mode } from "../../../../../src/core/buckets/bucket.ts";
import { encodeSiteRequest } from "../../../../../src/core/messages/mirror.ts";
import { TwoSites } from "../../../../support/virtual/two-sites.ts";
import { valuesAt } from "./support.ts";

function reader(name: string): User {
  return { name, role: "reader", grants: undefined, tokenSha256: undefined };
}

/** Site a has an expired value. Each site is a reader at the other, under its own name. */
async function open(mode: Mode): Promise<TwoSites> {
  const sites = await TwoSites.open({ nodes: 1, bucket: { mode } });
  sites.network.userOf = reader;
  await sites.a.run(sites.a.node(1).put("session", "secret", { ttlSeconds: 1 }));
  await sites.a.run(sites.a.node(1).put("kept", "v"));
  await sites.time.advance(2_000);
  return sites;
}

/** @returns the response as text, or the error's code */
function fetchAs({ a }: TwoSites, name: string, kind: "changes" | "scan"): Promise<string> {
  const request = encodeSiteRequest({ kind, prunes: true });
  const response = a.node(1).mirrors.serve(DEFAULT_BUCKET, request, reader(name));
  return a.run(response.then((bytes) => Buffer.from(bytes).toString("latin1"), String));
}

test.each(MODES)("in a %s bucket, only the other site is sent expired values", async (mode) => {
  const sites = await open(mode);
  await sites.mirror();
  await sites.caughtUp("b");
  expect(await valuesAt(sites, "b", "kept")).toEqual(["v"]);
  for (const kind of ["changes", "scan"] as const)
    expect(await fetchAs(sites, "eve", kind)).not.toContain("secret");
});

test("a mirror that no site has joined yet sends them to no reader", async () => {
  const sites = await open("lww");
  await sites.apply("a", { action: "add", direction: "to", peerUrls: sites.urls("b") });
  expect(await fetchAs(sites, "eve", "scan")).toContain("only the mirror's other site");
});

test("they follow the other site to a new user", async () => {
  const sites = await open("lww");
  await sites.mirror();
  expect(await fetchAs(sites, "b", "scan")).toContain("secret");
  sites.network.userOf = (site) => reader(`new-${site}`);
  await sites.time.advance(5_000);
  expect(await fetchAs(sites, "new-b", "scan")).toContain("secret");
  expect(await fetchAs(sites, "b", "scan")).not.toContain("secret");
});
