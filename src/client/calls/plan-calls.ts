import { utf8 } from "../../core/encoding/bytes.ts";
import { shown } from "../arguments.ts";
import { interpretObject } from "./config-call.ts";
import type { ConfigCall } from "./config-call.ts";
import type { MemberPlace } from "./member-calls.ts";

/** N, R and W of a bucket. */
interface Sizes {
  readonly n: number;
  readonly r: number;
  readonly w: number;
}

/** Which nodes are to hold which keys: all changes that are given, in one. */
export interface PlanGiven {
  /** Nodes that become members; they run already. */
  readonly join?: readonly (MemberPlace & { readonly id: string })[] | undefined;
  /** Members that leave once others have copied what they hold. */
  readonly leave?: readonly string[] | undefined;
  /** Members that leave and will never come back: nobody waits for them. */
  readonly dead?: readonly string[] | undefined;
  /** Members that get another zone (`null`: none) or weight. */
  readonly adjust?:
    | readonly {
        readonly id: string;
        readonly zone?: string | null | undefined;
        readonly weight?: number | undefined;
      }[]
    | undefined;
  /** Buckets that get another N, by name. R and W follow it unless they are given. */
  readonly sizes?:
    | Readonly<Record<string, Pick<Sizes, "n"> & Partial<Pick<Sizes, "r" | "w">>>>
    | undefined;
  /** Goes on even if acknowledged writes are lost that only the dead members had. */
  readonly acceptDataLoss?: boolean | undefined;
  /** Changes nothing: the answer tells what would be under way. */
  readonly dryRun?: boolean | undefined;
}

interface PlannedMember {
  readonly id: string;
  readonly zone: string | null;
  readonly weight: number;
  readonly peerAddress: string;
}

/** What is under way, whoever asked for it. */
export interface Plan {
  /** `planned`: it has yet to begin; `moving`: partitions are copied. */
  readonly stage: string;
  readonly join: readonly PlannedMember[];
  /** Without the dead. */
  readonly leave: readonly string[];
  readonly dead: readonly string[];
  readonly adjust: readonly PlannedMember[];
  readonly sizes: Readonly<Record<string, Sizes>>;
  /** All members now, without those that join. */
  readonly from: readonly PlannedMember[];
  /** All members afterwards. */
  readonly to: readonly PlannedMember[];
  /** What each member holds of the buckets with this N. */
  readonly holdings: readonly {
    readonly n: number;
    /** N afterwards. */
    readonly nextN: number;
    readonly buckets: readonly string[];
    readonly members: readonly {
      readonly id: string;
      /** Partitions that it holds now, and afterwards. */
      readonly now: number;
      readonly next: number;
      readonly toCopy: number;
    }[];
  }[];
}

export interface PlanStatus {
  readonly documentVersion: number;
  readonly epoch: number;
  /** Null: nothing is under way. */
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

export function makePlanCall(given: PlanGiven): ConfigCall<PlanStatus> {
  if (typeof given !== "object" || given === null) {
    throw new TypeError(`a plan must be an object, not ${shown(given)}`);
  }
  return {
    ...SHOW_PLAN,
    method: "POST",
    headers: { "content-type": "application/json" },
    body: utf8(JSON.stringify(given)),
    changes: given.dryRun !== true,
  };
}

function interpret(answer: Parameters<typeof interpretObject>[0]) {
  return interpretObject<PlanStatus>(answer, "plan");
}
