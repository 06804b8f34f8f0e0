import type { BucketProperties } from "../buckets/bucket.ts";

// The bucket properties that a mirror's target copies from its source when the mirror is added. Later changes are not
// replicated, so the status reports where the sites differ.

/** The properties that clients notice after a failover. Quorums and quotas depend on the site. */
const COPIED = [
  "mode",
  "partitionSegments",
  "ttlSeconds",
  "valueBytesMax",
  "blindWrites",
  "siblingsMax",
  "deletesKeptSeconds",
] as const;

export type CopiedProperties = Pick<BucketProperties, (typeof COPIED)[number]>;

/** null: the property is not set. */
export interface PropertyDifference {
  readonly name: string;
  readonly local: string | number | null;
  readonly peer: string | number | null;
}

export function copiedProperties(source: CopiedProperties): CopiedProperties {
  return Object.fromEntries(COPIED.map((name) => [name, source[name]])) as CopiedProperties;
}

export function propertyDifferences(
  local: CopiedProperties,
  peer: CopiedProperties,
): readonly PropertyDifference[] {
  return COPIED.map((name) => ({
    name,
    local: local[name] ?? null,
    peer: peer[name] ?? null,
  })).filter((each) => each.local !== each.peer);
}

export function differencesText(differences: readonly PropertyDifference[]): string {
  return differences
    .map(
      ({ name, local, peer }) =>
        `${name} is ${local ?? "none"} here and ${peer ?? "none"} at the peer`,
    )
    .join(", ");
}
