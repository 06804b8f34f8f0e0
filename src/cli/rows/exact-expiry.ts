import { EXPIRES_BY, type PutOptions } from "../../client/calls/call-options.ts";
import { hasCode } from "../../core/errors.ts";
import { TTL_SECONDS_MAX } from "../../core/version/version.ts";
import type { Content } from "./row.ts";

/** Covers the error of `kv`'s clock, so that `expiresBy` ends the value and not its TTL. */
const MARGIN_SECONDS = 5;

type Expiry = Pick<PutOptions, "ttlSeconds" | typeof EXPIRES_BY>;

/** Gives copied values the expiry that they had, so that those which expired together still do. */
export class ExactExpiry {
  /** False once the cluster has refused `expiresBy`. Expiries are then rounded to whole seconds from the write. */
  isSupported = true;

  async write<T>(
    { expiresAt, ttlSeconds }: Pick<Content, "expiresAt" | "ttlSeconds">,
    nowMs: number,
    put: (expiry: Expiry) => Promise<T>,
  ): Promise<T> {
    if (expiresAt === undefined) return put({ ttlSeconds });
    const atMs = Date.parse(expiresAt);
    // Whole seconds, which every release accepts. At least 1, because the value had not expired when its row was started.
    const left = Math.max(1, Math.ceil((atMs - nowMs) / 1000));
    const longer = Math.max(left, Math.min(left + MARGIN_SECONDS, TTL_SECONDS_MAX));
    try {
      if (this.isSupported) return await put({ ttlSeconds: longer, [EXPIRES_BY]: atMs });
    } catch (error) {
      const isRefusal = hasCode(error, "parameter-invalid", "upgrade-incomplete");
      if (!isRefusal || !error.message.includes("expiresBy")) throw error;
      this.isSupported = false;
    }
    return put({ ttlSeconds: left });
  }
}
