import { fieldsOf, isCount, textIn } from "../encoding/json-fields.ts";
import { isNodeId, type NodeId } from "../ids.ts";

// The messages of single-decree Paxos, by which the voters of one cluster configuration decide the next one
// (`node/cluster/config/majority-changes.ts`). They travel as JSON, so the field names are part of the wire format.
// `document` is a configuration as JSON.
//
// The voters are the Paxos acceptors. The configuration lists each with the id of its data directory, because a member
// that has lost its disk has forgotten its promises, and its vote must not count.

/**
 * The Paxos ballot of one attempt to decide the next cluster configuration. It is unique because `run` distinguishes
 * the starts of a node.
 */
export interface ConfigBallot {
  readonly round: number;
  readonly run: number;
  readonly by: NodeId;
}

/** The two Paxos phases that decide a configuration, and the announcement of the decision. */
export type VoteRequest =
  /** Prepare: promise to accept no lower ballot for this version, and report what was accepted so far. */
  | { readonly ask: "promise"; readonly version: number; readonly ballot: ConfigBallot }
  | {
      readonly ask: "accept";
      readonly version: number;
      readonly ballot: ConfigBallot;
      readonly document: unknown;
    }
  /** Announces a decided configuration, which the receiver adopts. */
  | { readonly ask: "take"; readonly document: unknown };

/** A configuration that a member has accepted, which may or may not be decided. */
export interface AcceptedConfig {
  readonly ballot: ConfigBallot;
  readonly document: unknown;
}

/** A member's response to any {@link VoteRequest}. */
export interface ConfigVote {
  /** The id of the member's data directory, to be compared with the one that the configuration lists. */
  readonly directory: string;
  /**
   * The operator has passed `--accept-data-loss`, so this directory votes in place of the listed one, which is lost.
   */
  readonly claims: boolean;
  /** The version of the member's current configuration. */
  readonly version: number;
  /** The member made the requested promise, accepted the proposal, or has adopted the announced configuration. */
  readonly granted: boolean;
  /** The highest ballot that it has promised. */
  readonly promised?: ConfigBallot | undefined;
  readonly accepted?: AcceptedConfig | undefined;
  /** Its current configuration, if that has the proposed version or a later one. */
  readonly decided?: unknown;
  /**
   * In response to `take`, for each member: the time since this voter last renewed that member's lease on the previous
   * configuration. A member serves only while it has a lease, so the proposer can compute when one that missed the
   * decision has stopped.
   */
  readonly quietMs?: Readonly<Record<string, number>> | undefined;
  /**
   * Like `quietMs`, but one time for all coordinator-only nodes, which hold configuration leases too. undefined if none
   * of them can still have a lease from this voter on an earlier configuration.
   */
  readonly coordinatorsQuietMs?: number | undefined;
}

/** Orders ballots by round, then by node, then by run. */
export function isHigherBallot(a: ConfigBallot, b: ConfigBallot): boolean {
  if (a.round !== b.round) return a.round > b.round;
  return a.by === b.by ? a.run > b.run : a.by > b.by;
}

/** @returns undefined if the JSON is not a vote request */
export function parseVoteRequest(json: unknown): VoteRequest | undefined {
  const fields = fieldsOf(json) ?? new Map<string, unknown>();
  const [ask, document] = [fields.get("ask"), fields.get("document")];
  if (ask === "take") return { ask, document };
  const [version, ballot] = [fields.get("version"), parseBallot(fields.get("ballot"))];
  if (!isCount(version) || ballot === undefined) return undefined;
  if (ask === "promise") return { ask, version, ballot };
  return ask === "accept" ? { ask, version, ballot, document } : undefined;
}

/** @returns undefined if the JSON is not a vote */
export function parseVote(json: unknown): ConfigVote | undefined {
  const fields = fieldsOf(json);
  const directory = fields && textIn(fields, "directory");
  const [version, granted] = [fields?.get("version"), fields?.get("granted")];
  if (fields === undefined || directory === undefined) return undefined;
  if (!isCount(version) || typeof granted !== "boolean") return undefined;
  const promised = parseBallot(fields.get("promised"));
  const accepted = parseAccepted(fields.get("accepted"));
  const coordinatorsQuietMs = fields.get("coordinatorsQuietMs");
  const quiet = [...(fieldsOf(fields.get("quietMs")) ?? [])].map(([id, ms]) => [id, Number(ms)]);
  return {
    directory,
    claims: fields.get("claims") === true,
    version,
    granted,
    ...(promised && { promised }),
    ...(accepted && { accepted }),
    ...(fields.has("decided") && { decided: fields.get("decided") }),
    quietMs: Object.fromEntries(quiet),
    ...(typeof coordinatorsQuietMs === "number" && { coordinatorsQuietMs }),
  };
}

/** @returns undefined if the JSON is invalid */
export function parseAccepted(json: unknown): AcceptedConfig | undefined {
  const fields = fieldsOf(json);
  const ballot = parseBallot(fields?.get("ballot"));
  return ballot && { ballot, document: fields?.get("document") };
}

/** @returns undefined if the JSON is invalid */
export function parseBallot(json: unknown): ConfigBallot | undefined {
  const fields = fieldsOf(json);
  const [round, run, by] = ["round", "run", "by"].map((name) => fields?.get(name));
  const isBallot = isCount(round) && isCount(run) && typeof by === "string" && isNodeId(by);
  return isBallot ? { round, run, by } : undefined;
}
