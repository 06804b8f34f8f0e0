import { utf8 } from "../../core/encoding/bytes.ts";
import { shown } from "../arguments.ts";
import { interpretObject, type ConfigCall } from "./config-call.ts";
import type { MemberPlace } from "./member-calls.ts";

/** N, R and W of a bucket. */
interface Sizes {
  readonly n: number;
  readonly r: number;
  readonly w: number;
}

/** The changes to make in one rebalance. */
export interface PlanRequest {
  /** Nodes to add as members. They must already be running. */
  readonly join?: readonly (MemberPlace & { readonly id: string })[] | undefined;
  /** Members to decommission. They leave after their partitions have been copied. */
  readonly leave?: readonly string[] | undefined;
  /** Permanently dead members to remove. The cluster does not wait for them. */
  readonly dead?: readonly string[] | undefined;
  /** Members whose zone (`null`: none) or weight changes. */
  readonly adjust?:
    | readonly {
        readonly id: string;
        readonly zone?: string | null | undefined;
        readonly weight?: number | undefined;
      }[]
    | undefined;
  /** The new N of buckets, by bucket name. R and W are derived from N unless they are given. */
  readonly sizes?:
    | Readonly<Record<string, Pick<Sizes, "n"> & Partial<Pick<Sizes, "r" | "w">>>>
    | undefined;
  /** Proceed even if this loses acknowledged writes that only the dead members had. */
  readonly acceptDataLoss?: boolean | undefined;
  /** Return the resulting plan without applying it. */
  readonly dryRun?: boolean | undefined;
}

interface PlannedMember {
  readonly id: string;
  readonly zone: string | null;
  readonly weight: number;
  readonly peerAddress: string;
}

/** The rebalance in progress, combining all requested changes. */
export interface Plan {
  /** `planned`: not started yet; `moving`: partitions are being copied. */
  readonly stage: string;
  readonly join: readonly PlannedMember[];
  /** Members being decommissioned, excluding dead ones. */
  readonly leave: readonly string[];
  readonly dead: readonly string[];
  readonly adjust: readonly PlannedMember[];
  readonly sizes: Readonly<Record<string, Sizes>>;
  /** The current members, excluding joining ones. */
  readonly from: readonly PlannedMember[];
  /** The members after the rebalance. */
  readonly to: readonly PlannedMember[];
  /** Partition ownership per member, for each group of buckets with the same N. */
  readonly holdings: readonly {
    readonly n: number;
    /** N after the rebalance. */
    readonly nextN: number;
    readonly buckets: readonly string[];
    readonly members: readonly {
      readonly id: string;
      /** The number of partitions that the member owns now, and after the rebalance. */
      readonly now: number;
      readonly next: number;
      readonly toCopy: number;
    }[];
  }[];
}

export interface PlanStatus {
  readonly documentVersion: number;
  readonly epoch: number;
  /** Null if no rebalance is in progress. */
  readonly plan: Plan | null;
}

export const SHOW_PLAN: ConfigCall<PlanStatus> = {
  method: "GET",
  target: "/v1/plan",
  headers: {},
  body: undefined,
  interpret,
};

export const CANCEL_PLAN: ConfigCall<PlanStatus> = { ...SHOW_PLAN, method: "DELETE" };

export function makePlanCall(spec: PlanRequest): ConfigCall<PlanStatus> {
  if (typeof spec !== "object" || spec === null) {
    throw new TypeError(`a plan must be an object, not ${shown(spec)}`);
  }
  return {
    ...SHOW_PLAN,
    method: "POST",
    headers: { "content-type": "application/json" },
    body: utf8(JSON.stringify(spec)),
    changes: spec.dryRun !== true,
  };
}

export interface TransferLimit {
  /** Per member. null: each member uses its option `--resync-bytes-per-second`. */
  readonly bytesPerSecond: number | null;
}

export const SHOW_TRANSFER_LIMIT: ConfigCall<TransferLimit> = {
  ...SHOW_PLAN,
  target: "/v1/plan/limit",
  interpret: (response) => interpretObject(response, "bytesPerSecond"),
};

export function setTransferLimitCall(bytesPerSecond: number | null): ConfigCall<TransferLimit> {
  // JSON would turn NaN and Infinity into null.
  if (bytesPerSecond !== null && !Number.isInteger(bytesPerSecond)) {
    throw new TypeError(
      `a transfer limit must be a whole number or null, not ${shown(bytesPerSecond)}`,
    );
  }
  return {
    ...SHOW_TRANSFER_LIMIT,
    method: "PUT",
    headers: { "content-type": "application/json" },
    body: utf8(JSON.stringify({ bytesPerSecond })),
  };
}

function interpret(response: Parameters<typeof interpretObject>[0]) {
  return interpretObject<PlanStatus>(response, "plan");
}
