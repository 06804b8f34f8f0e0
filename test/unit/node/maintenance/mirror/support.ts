import { DEFAULT_BUCKET } from "../../../../../src/core/buckets/bucket.ts";
import { utf8Text } from "../../../../../src/core/encoding/bytes.ts";
import type { SiteName } from "../../../../support/virtual/site-network.ts";
import type { TwoSites } from "../../../../support/virtual/two-sites.ts";
import { valueOf } from "../../../../support/virtual/virtual-cluster.ts";

export const MODES = ["lww", "siblings", "strong"] as const;

/** What clients of the site read for these keys. */
export async function valuesAt(
  sites: TwoSites,
  site: SiteName,
  ...keys: readonly string[]
): Promise<readonly (string | undefined)[]> {
  const reads = await sites[site].run(Promise.all(keys.map((key) => sites[site].node(1).get(key))));
  return reads.map((read) => (read.expired ? undefined : valueOf(read)));
}

/** Writes the values in order; undefined deletes the key. */
export async function writeAt(
  sites: TwoSites,
  site: SiteName,
  values: Readonly<Record<string, string | undefined>>,
): Promise<void> {
  const node = sites[site].node(1);
  for (const [key, value] of Object.entries(values))
    await sites[site].run(value === undefined ? node.delete(key) : node.put(key, value));
}

/** The keys in the first page of a comparison with the other site. */
export async function differingKeys(
  sites: TwoSites,
  site: SiteName,
): Promise<readonly (string | undefined)[]> {
  const page = await sites[site].run(
    sites[site].node(1).mirrors.compare(DEFAULT_BUCKET, undefined),
  );
  return page.differences.map(({ key }) => utf8Text(key));
}

export async function reseed(sites: TwoSites, site: SiteName): Promise<void> {
  const { revision } = await sites.apply(site, { action: "freeze" });
  await sites.apply(site, { action: "reseed", revision });
  await sites.until(site, ({ state }) => state === "active");
}
