import { NOTHING_SEEN } from "../../core/causal/causal-context.ts";
import { EMPTY_BYTES } from "../../core/encoding/bytes.ts";
import { KvError } from "../../core/errors.ts";
import type { HlcTimestamp } from "../../core/hlc.ts";
import type { WritePurpose } from "../../core/limits/free-space.ts";
import type { SequencerResponse } from "../../core/messages/sequencer.ts";
import type { RecordKey } from "../../core/record-key.ts";
import { encodeRecord, type LwwRecord } from "../../core/version/lww/lww-record.ts";
import {
  findRecent,
  hasEvicted,
  mergeRecent,
  recentOf,
  type KnownWrite,
} from "../../core/version/recent-writes.ts";
import { isMet } from "../../core/version/strong/condition.ts";
import { encodeStrong, type StrongRecord } from "../../core/version/strong/strong-record.ts";
import type { WriteEffects } from "../../core/version/strong/update.ts";
import type { Version } from "../../core/version/version.ts";
import type { SequencerPlan } from "../key-sequencer.ts";
import {
  versionOf,
  type AssignedTimestamp,
  type WriteModules,
} from "../rounds/assign-timestamp.ts";
import type { ForwardPlan } from "../rounds/forward.ts";
import { writeFailure } from "../rounds/replicate.ts";
import type { Prepared } from "./prepared.ts";
import { effectsOf, planOver } from "./next-version.ts";
import {
  failureOf,
  markUnknown,
  type Applied,
  type BatchMember,
  type OperationBatch,
} from "./operation-batch.ts";

type Outcome =
  | {
      readonly kind: "written" | "known";
      readonly timestamp: HlcTimestamp;
      readonly effects: WriteEffects | undefined;
    }
  /** `found` is the key's state at the member's turn, which later members may replace. */
  | { readonly kind: "unmet"; readonly found: LwwRecord | undefined }
  | { readonly kind: "failed"; readonly error: KvError };

interface Member extends BatchMember {
  readonly plan: ForwardPlan & Pick<SequencerPlan, "withEffects">;
  /** Its outcome if the latest round is decided; undefined for a read, and before the first round. */
  outcome: Outcome | undefined;
}

type WriteBatchModules = Pick<WriteModules, "telemetry" | "timestamps">;

/** The puts, deletes, touches and reads of one proposal. Reads take effect after all the writes. */
export class WriteBatch implements OperationBatch {
  readonly purpose: WritePurpose;
  readonly #members: readonly Member[];
  readonly #modules: WriteBatchModules;

  constructor(plans: readonly Member["plan"][], modules: WriteBatchModules) {
    this.purpose = plans.some(({ intent }) => intent === "write") ? "client" : "repair";
    this.#members = plans.map((plan) => ({ plan, unknownSince: undefined, outcome: undefined }));
    this.#modules = modules;
  }

  changesNothing({ held }: Prepared, present: Version | undefined): boolean {
    return this.#members.every(
      ({ plan }) =>
        plan.intent !== "repair" && !writesOver(plan, present) && knownIn(held, plan) === undefined,
    );
  }

  apply(
    prepared: Prepared,
    initial: Version | undefined,
    assigned: AssignedTimestamp,
  ): Applied | undefined {
    const { actor } = this.#modules.timestamps;
    let { held } = prepared;
    let present = initial;
    let { timestamp } = assigned;
    for (const member of this.#members) {
      const { plan } = member;
      if (plan.intent !== "write") continue;
      // Earlier members may have evicted this write id, or may be another attempt of the same write.
      const known =
        knownIn(prepared.held, plan) ?? (held === prepared.held ? undefined : knownIn(held, plan));
      member.outcome = known ? recognise(member, known, present) : evictionOf(member, prepared);
      if (member.outcome !== undefined) continue;
      if (!writesOver(plan, present)) {
        member.outcome = { kind: "unmet", found: held };
        continue;
      }
      const dot = { timestamp, latest: assigned.latest, actor };
      const version = versionOf(planOver(plan, present), dot, prepared.ballot);
      const recent = mergeRecent(recentOf(timestamp, plan.identity), held?.recent ?? EMPTY_BYTES);
      member.outcome = { kind: "written", timestamp, effects: effectsOf(version, present) };
      held = encodeRecord(plan.key, version, recent);
      present = version.content === undefined ? undefined : version;
      timestamp = (timestamp + 1) as HlcTimestamp;
    }
    return held === prepared.held ? undefined : held && { held };
  }

  markUnknown(): void {
    for (const member of this.#members) {
      if (member.outcome?.kind === "written") markUnknown(member, member.outcome.timestamp);
    }
  }

  responses(decided: StrongRecord, acked: number): readonly SequencerResponse[] {
    return this.#members.map(({ plan, outcome }) => {
      if (plan.intent !== "write") return { kind: "unmet", record: decided, acked };
      if (outcome === undefined || outcome.kind === "unmet") {
        const found = outcome === undefined ? decided.held : outcome.found;
        return { kind: "unmet", record: reportOf(plan.key, decided, found), acked };
      }
      if (outcome.kind === "failed") return outcome;
      if (outcome.kind === "known") this.#modules.telemetry.metrics.knownWrites.with().add();
      const effects = plan.withEffects === true ? outcome.effects : undefined;
      const { timestamp } = outcome;
      return { kind: "written", timestamp, acked, context: NOTHING_SEEN, effects };
    });
  }

  failures(error: KvError): readonly SequencerResponse[] {
    return this.#members.map((member) => failureOf(member, error));
  }
}

function writesOver(plan: ForwardPlan, present: Version | undefined): boolean {
  if (plan.update?.kind === "touch" && present === undefined) return false;
  return plan.intent === "write" && isMet(plan.condition, present);
}

function knownIn(held: LwwRecord | undefined, { identity }: ForwardPlan): KnownWrite | undefined {
  return held && findRecent(held.recent, identity.idHash);
}

/** The outcome of a member whose write id is among the key's recent writes. */
function recognise(member: Member, known: KnownWrite, present: Version | undefined): Outcome {
  const { contentHash, writeId } = member.plan.identity;
  if (known.contentHash !== contentHash) {
    const detail = `the write id '${writeId}' was already used for a write with different content`;
    return { kind: "failed", error: new KvError("write-id-reused", detail, { writeId }) };
  }
  const { timestamp } = known;
  markUnknown(member, timestamp);
  const effects: WriteEffects =
    present?.timestamp === timestamp
      ? { expiresAt: present.expiresAt, earlier: "current" }
      : { earlier: "superseded" };
  return { kind: "known", timestamp, effects };
}

/** Fails a member that an earlier round may have applied, if the recent writes no longer show whether it did. */
function evictionOf(
  { plan, unknownSince: timestamp }: Member,
  { held }: Prepared,
): Outcome | undefined {
  if (timestamp === undefined || held === undefined || !hasEvicted(held.recent, timestamp))
    return undefined;
  const detail =
    "later writes evicted this write id from the key's history, so its outcome is unknown";
  const facts = { outcome: "unknown", needed: plan.w, acked: 0, timestamp, detail } as const;
  const error = writeFailure(plan, facts);
  return { kind: "failed", error };
}

/** What a failed condition found. Its coordinator needs the ETag and the recent writes, but not the value. */
function reportOf(
  key: RecordKey,
  { promised, accepted }: StrongRecord,
  found: LwwRecord | undefined,
): StrongRecord {
  const content = found?.version.content && { ...found.version.content, value: EMPTY_BYTES };
  const held = found && encodeRecord(key, { ...found.version, content }, found.recent);
  return encodeStrong(key, { promised, accepted, held });
}
