import type { Version } from "../../../src/core/version/version.ts";

/**
 * Whether the write can still be identified. A replica may keep only a placeholder for an expired
 * sibling.
 */
export function isKnown({ content, expiresAt }: Pick<Version, "content" | "expiresAt">): boolean {
  return content !== undefined || expiresAt === undefined;
}
