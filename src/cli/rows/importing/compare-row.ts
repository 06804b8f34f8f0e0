import {
  contentsOf,
  UNTYPED,
  type Conflict,
  type Found,
  type Sibling,
} from "../../../client/responses/reading.ts";
import { equalBytes } from "../../../core/encoding/bytes.ts";
import type { Content } from "../row.ts";

/** An expiry that is computed from a remaining TTL, as those of Redis are, varies by about a second between imports. */
const EXPIRY_MARGIN_MS = 2_000;

/**
 * What a key holds, compared with its row:
 * - `equal`: all that the row has.
 * - `less`: only what the row has, but not all of its siblings, or not for as long. Writing the row loses nothing.
 * - `other-value`, `later-expiry`, `lease`: something that writing the row would lose.
 */
export type Comparison = "equal" | "less" | Difference;
export type Difference = "other-value" | "later-expiry" | "lease";

interface Context {
  readonly nowMs: number;
  /** The bucket's default; null: it has none; undefined: not known. */
  readonly ttlSeconds: number | null | undefined;
}

/** @param contents the row's, without those that have expired */
export function compareRow(
  contents: readonly Content[],
  found: Found | Conflict,
  context: Context,
): Comparison {
  if (found.kind === "value" && found.lease === true) return "lease";
  const unmatched = contents.filter(({ value }) => value !== null);
  let comparison: Comparison = "equal";
  // A row has its oldest sibling first, and a read the newest.
  for (const stored of contentsOf(found).toReversed()) {
    const at = unmatched.findIndex((content) => isSame(content, stored));
    const [content] = at < 0 ? [] : unmatched.splice(at, 1);
    if (content === undefined) return "other-value";
    const expiry = compareExpiry(content, stored, context);
    if (expiry !== "equal" && comparison !== "later-expiry") comparison = expiry;
  }
  return comparison === "equal" && unmatched.length > 0 ? "less" : comparison;
}

function isSame(content: Content, stored: Found | Sibling): boolean {
  return (
    content.value !== null &&
    equalBytes(content.value, stored.value) &&
    (content.contentType ?? UNTYPED) === (stored.contentType ?? UNTYPED) &&
    content.contentEncoding === stored.contentEncoding
  );
}

/** A repeated import renews a TTL: a job that repeats it would otherwise let its unchanged rows expire. */
function compareExpiry(
  { expiresAt, ttlSeconds: own }: Content,
  stored: Found | Sibling,
  { nowMs, ttlSeconds: inherited }: Context,
): Comparison {
  const ttlSeconds = own === undefined ? inherited : own;
  const fromNowMs = (ttlSeconds ?? Infinity) * 1_000;
  const wantedMs = expiresAt === undefined ? nowMs + fromNowMs : Date.parse(expiresAt);
  const storedMs = stored.expiresAt === undefined ? Infinity : Date.parse(stored.expiresAt);
  if (storedMs < wantedMs) return "less";
  const isStated = (expiresAt ?? own) !== undefined;
  return isStated && storedMs > wantedMs + EXPIRY_MARGIN_MS ? "later-expiry" : "equal";
}
