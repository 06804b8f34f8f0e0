import { fieldsOf, textIn } from "../encoding/json-fields.ts";
import { isNodeId } from "../ids.ts";
import type { NodeId } from "../ids.ts";

/**
 * Names one attempt to decide the next cluster document. No two attempts have the same: `run` tells the starts of a node
 * apart.
 */
export interface ConfigBallot {
  readonly round: number;
  readonly run: number;
  readonly by: NodeId;
}

/** The two phases in which a document is decided, and the news that one was. */
export type VoteRequest =
  /** Promise to accept no document of this version from any earlier attempt, and tell what you have accepted. */
  | { readonly ask: "promise"; readonly version: number; readonly ballot: ConfigBallot }
  | {
      readonly ask: "accept";
      readonly version: number;
      readonly ballot: ConfigBallot;
      readonly document: unknown;
    }
  /** It was decided: go by it. */
  | { readonly ask: "take"; readonly document: unknown };

/** A document that a member has accepted, which may or may not be decided. */
export interface AcceptedConfig {
  readonly ballot: ConfigBallot;
  readonly document: unknown;
}

export interface ConfigVote {
  /** Names the directory that stands for the vote. */
  readonly directory: string;
  /** As in `Voter`. */
  readonly claims: boolean;
  /** Version of the document that the member goes by. */
  readonly version: number;
  /** It did what it was asked. */
  readonly granted: boolean;
  /** The latest attempt that it listens to. */
  readonly promised?: ConfigBallot | undefined;
  readonly accepted?: AcceptedConfig | undefined;
  /** What it goes by, if that is of the version in question, or later. */
  readonly decided?: unknown;
  /** For each member: how long ago this one last told it that it knows no newer document than the one before. */
  readonly quietMs?: Readonly<Record<string, number>> | undefined;
  /** The same of the nodes that coordinate only, and have not shown since that they go by the present one. */
  readonly coordinatorsQuietMs?: number | undefined;
}

export function isLater(a: ConfigBallot, b: ConfigBallot): boolean {
  if (a.round !== b.round) return a.round > b.round;
  return a.by === b.by ? a.run > b.run : a.by > b.by;
}

/** @returns undefined if it is no such request */
export function parseVoteRequest(json: unknown): VoteRequest | undefined {
  const fields = fieldsOf(json) ?? new Map<string, unknown>();
  const [ask, document] = [fields.get("ask"), fields.get("document")];
  if (ask === "take") return { ask, document };
  const [version, ballot] = [fields.get("version"), parseBallot(fields.get("ballot"))];
  if (!isCount(version) || ballot === undefined) return undefined;
  if (ask === "promise") return { ask, version, ballot };
  return ask === "accept" ? { ask, version, ballot, document } : undefined;
}

/** @returns undefined if it is no vote */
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

/** @returns undefined if it is none */
export function parseAccepted(json: unknown): AcceptedConfig | undefined {
  const fields = fieldsOf(json);
  const ballot = parseBallot(fields?.get("ballot"));
  return ballot && { ballot, document: fields?.get("document") };
}

/** @returns undefined if it is none */
export function parseBallot(json: unknown): ConfigBallot | undefined {
  const fields = fieldsOf(json);
  const [round, run, by] = ["round", "run", "by"].map((name) => fields?.get(name));
  const isBallot = isCount(round) && isCount(run) && typeof by === "string" && isNodeId(by);
  return isBallot ? { round, run, by } : undefined;
}

function isCount(value: unknown): value is number {
  return Number.isSafeInteger(value) && Number(value) >= 0;
}
