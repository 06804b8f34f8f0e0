import type { IdPolicy } from "../../core/attempts/id-policy.ts";
import { hasCode, KvError } from "../../core/errors.ts";
import { NO_TIMESTAMP, type HlcTimestamp } from "../../core/hlc.ts";
import { ID_LOOKUP, namesVersion, type Condition } from "../../core/version/strong/condition.ts";
import { parseWriteId, type WriteId } from "../../core/ids.ts";
import type { AgreedWriteId, WriteIdLookup, WriteRequest } from "../../ports/operations.ts";
import { writePlanOf, type ProtocolModules, type WriteOperation } from "../protocol.ts";
import { PROTOCOLS } from "../protocols.ts";
import { queryTimestamp } from "../quorum/query-timestamp.ts";
import { writeFailure, type WritePlan } from "../quorum/replicate.ts";
import { announcedAttempt } from "./announce-attempt.ts";

const NEVER_MET: Condition = { ifMatch: ["*"], ifNoneMatch: ["*"] };
/** An announcement needs a timestamp, but must not raise those of the key's writes. */
const LOWEST_TIMESTAMP = 1 as HlcTimestamp;

/** The write that {@link agreeOnId} takes: a delete, or an increment by 0. It needs the same history as the real one. */
export function lookupRequestOf(lookup: WriteIdLookup): WriteRequest {
  const { arrival, attempt, bucket, key, sentAfter, timeoutMs, update, w } = lookup;
  const { requestId, span, traceparent, user } = lookup;
  return {
    arrival,
    attempt,
    bucket,
    key,
    requestId,
    sentAfter,
    span,
    timeoutMs,
    traceparent,
    user,
    w,
    writeId: lookup.formerId,
    update:
      update?.kind === "increment"
        ? { kind: "increment", delta: 0, attempt: update.attempt, after: update.after }
        : undefined,
    content: undefined,
    durability: undefined,
    ttlSeconds: undefined,
  };
}

/**
 * The id under which this attempt may write the key. It applies nothing.
 *
 * Invariant: no two attempts of a write get different ids. A write's own check covers only its own id, so both would be
 * applied. Each attempt therefore announces its id to a quorum, and only then asks a quorum about the other id. Of two
 * attempts with different ids, at least one sees the other, and gives way. A lookup alone would miss an attempt that has
 * taken its id, and stalls on its way to the replicas. Announcements are kept in memory for two minutes (`AttemptLog`).
 * With the default limit on timeouts, the attempt has ended long before.
 *
 * @throws KvError as a write does, also if the replicas cannot tell, or both ids are announced and neither is stored
 */
export async function agreeOnId(
  { preferred, ...lookup }: WriteIdLookup & Pick<IdPolicy, "preferred">,
  operation: WriteOperation,
  modules: ProtocolModules,
): Promise<AgreedWriteId> {
  const ids = new KeyIds(operation, lookup.condition, modules);
  const first = lookup[preferred];
  const second = first === lookup.formerId ? lookup.currentId : lookup.formerId;
  // Follow an earlier attempt, which would otherwise block this one.
  const [own, other] = (await ids.isAnnounced(second)) ? [second, first] : [first, second];
  await ids.announce(own);
  try {
    const [isStored, isAnnounced] = await Promise.all([
      ids.isStored(other),
      ids.isAnnounced(other),
    ]);
    if (isStored) return { writeId: other, isStored };
    if (isAnnounced) throw ids.conflict(own);
    return { writeId: own, isStored };
  } catch (error) {
    if (error instanceof KvError && (await ids.isStored(own).catch(() => false)))
      return { writeId: own, isStored: true };
    throw error;
  }
}

/** Not the id itself, or the write would take its own announcement for a rival, and set a mark against it. */
function announcementOf(writeId: WriteId): WriteId {
  return parseWriteId(`${writeId}:a`);
}

/** What the replicas of one key know of write ids. */
class KeyIds {
  readonly #operation: WriteOperation;
  readonly #probe: Condition;
  readonly #modules: ProtocolModules;

  constructor(
    operation: WriteOperation,
    condition: Condition | undefined,
    modules: ProtocolModules,
  ) {
    this.#operation = operation;
    // A write that names a version applies once under any id, so it needs no proof.
    this.#probe = namesVersion(condition) ? NEVER_MET : ID_LOOKUP;
    this.#modules = modules;
  }

  async announce(writeId: WriteId): Promise<void> {
    await this.#queryAttempts(announcementOf(writeId), LOWEST_TIMESTAMP);
  }

  /** By {@link announce}, or by the timestamp query of an `lww` or `siblings` write. */
  async isAnnounced(writeId: WriteId): Promise<boolean> {
    const isStrong = this.#operation.target.properties.mode === "strong";
    const ids = isStrong ? [announcementOf(writeId)] : [announcementOf(writeId), writeId];
    const found = await Promise.all(ids.map((id) => this.#queryAttempts(id, NO_TIMESTAMP)));
    return found.includes(true);
  }

  /** With any content. @throws KvError if the replicas cannot tell */
  async isStored(writeId: WriteId): Promise<boolean> {
    const [operation, modules] = [this.#operation, this.#modules];
    if (operation.target.properties.mode !== "strong") {
      const plan = this.#planOf(writeId);
      const attempt = announcedAttempt(plan, NO_TIMESTAMP, modules);
      return (await queryTimestamp(plan, attempt, modules)).witnesses.length > 0;
    }
    // A proposer looks the id up before it checks the condition.
    const request = { ...operation.request, writeId, condition: this.#probe };
    try {
      await PROTOCOLS.strong.write({ ...operation, request }, modules);
      return true;
    } catch (error) {
      if (hasCode(error, "write-id-reused")) return true;
      if (hasCode(error, "condition-unmet")) return false;
      throw error;
    }
  }

  conflict(writeId: WriteId): KvError {
    const plan = this.#planOf(writeId);
    const detail =
      "another attempt with this Idempotency-Key began at the same time during an upgrade, and may still be applied; retry";
    return writeFailure(plan, { outcome: "unknown", needed: plan.w, acked: 0, detail });
  }

  /** Replicas note the query if it has a timestamp. @returns whether they have noted another attempt */
  async #queryAttempts(writeId: WriteId, timestamp: HlcTimestamp): Promise<boolean> {
    const modules = this.#modules;
    const plan = this.#planOf(writeId);
    // The timestamp also goes into the tag, so a node's queries do see its own announcements.
    const attempt = announcedAttempt(plan, timestamp, modules);
    // With R + W ≤ N, quorums need not overlap.
    if (attempt === undefined) return false;
    // Without a send time, a replica counts however short its write history is.
    const anyHistory = { ...plan, sentAfter: undefined };
    return (await queryTimestamp(anyHistory, attempt, modules)).hasRival;
  }

  #planOf(writeId: WriteId): WritePlan {
    const operation = this.#operation;
    return writePlanOf({ ...operation, request: { ...operation.request, writeId } }, this.#modules);
  }
}
