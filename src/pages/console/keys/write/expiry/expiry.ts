import { TTL_SECONDS_MAX } from "../../../../../core/version/version.ts";
import type { Content, WritePlan } from "../write.ts";

/** When a value that is written will expire. */
export type Expiry =
  | { readonly kind: "keep"; readonly at: string }
  /** The bucket's default TTL, if it has one. */
  | { readonly kind: "bucket" }
  | { readonly kind: "never" }
  | { readonly kind: "after"; readonly count: number; readonly unit: Unit };

export const UNIT_SECONDS = { minutes: 60, hours: 3_600, days: 86_400 } as const;
export type Unit = keyof typeof UNIT_SECONDS;
export const UNITS = Object.keys(UNIT_SECONDS) as readonly Unit[];

/** The last expiry of the values that a write replaces; undefined: one of them never expires, or there are none. */
export function latestExpiry(
  values: readonly { readonly expiresAt: string | undefined }[],
): string | undefined {
  const times = values.flatMap(({ expiresAt }) => expiresAt ?? []);
  if (times.length < values.length) return undefined;
  return times.toSorted((a, b) => Date.parse(a) - Date.parse(b)).at(-1);
}

export function hasPassed(expiresAt: string | undefined, nowMs: number): boolean {
  return expiresAt !== undefined && Date.parse(expiresAt) <= nowMs;
}

/** A write keeps the expiry of what it replaces, unless that has passed and would delete the new value at once. */
export function defaultExpiry(replaced: Parameters<typeof latestExpiry>[0], nowMs: number): Expiry {
  const at = latestExpiry(replaced);
  if (replaced.length === 0 || hasPassed(at, nowMs)) return { kind: "bucket" };
  return at === undefined ? { kind: "never" } : { kind: "keep", at };
}

export function lifetimeOf(expiry: Expiry): Pick<Content, "ttlSeconds" | "keptExpiry"> {
  switch (expiry.kind) {
    case "keep":
      return { keptExpiry: expiry.at };
    case "bucket":
      return {};
    case "never":
      return { ttlSeconds: null };
    case "after":
      return { ttlSeconds: expiry.count * UNIT_SECONDS[expiry.unit] };
  }
}

/** The query parameters that set a write's expiry, each with its `&`. None depends on the browser's clock. */
export function expiryParameters({ content, mode, seen }: WritePlan): string {
  const { keptExpiry, ttlSeconds } = content ?? {};
  if (keptExpiry === undefined)
    return ttlSeconds === undefined ? "" : `&ttl=${ttlSeconds ?? "none"}`;
  // This also keeps a lease, which no wall clock may end.
  if (mode === "strong" && seen.kind === "value" && seen.expiresAt === keptExpiry)
    return "&keepTtl";
  return `&ttl=${TTL_SECONDS_MAX}&expiresBy=${Date.parse(keptExpiry)}`;
}
