import type { Target } from "../load/template.ts";

/** How many replicas a request asks for. */
export type Quorum = "one" | "quorum" | "all";

/** What a contender is asked to serve. */
export interface Service {
  readonly quorum: Quorum;
  readonly valueBytes: number;
}

/** Why a contender does not do something. */
export interface Refusal {
  readonly why: string;
}

/** A running system. */
export interface Contender {
  readonly name: string;
  /** What an acknowledged write and a successful read guarantee in this system. */
  readonly promise: string;
  /** Its processes. Their descendants are counted too. */
  readonly pids: readonly number[];
  /** Folders that hold what it stores; none for one that stores nothing. */
  readonly folders: readonly string[];
  /** False for a contender that stands in front of another one and stores nothing itself. */
  readonly ownStorage: boolean;
  target(service: Service): Target | Refusal;
  stop(): Promise<void>;
}

export function isRefusal(offer: object): offer is Refusal {
  return "why" in offer;
}
