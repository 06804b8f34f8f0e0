import type { Present } from "../checker/history.ts";
import type { WriteId } from "../../core/ids.ts";
import type { Condition } from "../../core/version/strong/condition.ts";
import { etagOf } from "../../core/version/etag.ts";
import type { Version } from "../../core/version/version.ts";
import { identityOf } from "./identity.ts";

/** How a history represents an absent version. */
export const NO_VERSION: Present = { version: undefined, timestamp: undefined };

/** A version as readers of a strong bucket see it. */
interface Shown {
  readonly identity: string | undefined;
  readonly timestamp: number | undefined;
  readonly expired: boolean;
}

/**
 * Maps ETags to the versions of a run's history. An ETag consists of a timestamp and a hash of the
 * write id.
 */
export class Etags {
  /** By key and write id hash. Null if several versions share the hash. */
  readonly #identities = new Map<string, string | null>();
  readonly #writeIds = new Map<string, WriteId>();

  attempted(
    key: string,
    { writeId, identity }: { readonly writeId: WriteId; readonly identity: string },
  ): void {
    const name = `${key} ${hashOf(writeId)}`;
    const known = this.#identities.get(name) ?? identity;
    this.#identities.set(name, known === identity ? identity : null);
    this.#writeIds.set(identity, writeId);
  }

  /** @returns undefined if the writer cannot be identified. */
  presentOf(key: string, etag: string | undefined): Present | undefined {
    if (etag === undefined) return NO_VERSION;
    const [digits = "", hash = ""] = etag.slice(1, -1).split("-");
    const version = this.#identities.get(`${key} ${hash}`) ?? undefined;
    return version === undefined ? undefined : { version, timestamp: Number.parseInt(digits, 36) };
  }

  /** The precondition that holds only while the key has this version. */
  conditionOf({ version, timestamp }: Present): Condition {
    if (version === undefined) return { ifNoneMatch: ["*"] };
    const writeId = this.#writeIds.get(version);
    if (writeId === undefined || timestamp === undefined)
      throw new Error("nobody saw that version");
    return { ifMatch: [etagOf({ timestamp, writeId } as Version)] };
  }

  /** An expired version is stored as a tombstone with the same write id and the next timestamp. */
  shown(key: string, version: Version | undefined): Shown {
    const identity = identityOf(version);
    if (version === undefined || version.content !== undefined) {
      return { identity, timestamp: version?.timestamp, expired: false };
    }
    const written = this.#identities.get(`${key} ${hashOf(version.writeId)}`) ?? identity;
    const expired = written !== identity;
    return { identity: written, timestamp: version.timestamp - (expired ? 1 : 0), expired };
  }
}

function hashOf(writeId: WriteId): string {
  const etag = etagOf({ timestamp: 0, writeId } as Version);
  return etag.slice(etag.indexOf("-") + 1, -1);
}
