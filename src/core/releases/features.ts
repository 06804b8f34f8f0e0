import { VERSION } from "./build.ts";
import { withoutPatch } from "./release.ts";

/**
 * `known`: sent to every peer that says that it knows the feature, from the first release on that has it.
 * `final`: only once the cluster is final at this release, because what was written stays, and a node that goes back
 * to an earlier release could not read it.
 */
type Moment = "known" | "final";

interface FeatureFacts {
  /** The release that brought it. */
  readonly since: string;
  readonly sent: Moment;
}

/**
 * Every kind of message and record that some earlier release does not know. The sender decides by this table what to send; a
 * receiver accepts whatever it can read, even if it has not heard yet that the cluster is final.
 */
export const FEATURES = {
  /** Lists of what is alive in a range, and of what is stored for some keys: `messages/list.ts`. */
  "live-lists": { since: "0.2.0", sent: "known" },
  /** Failures that tell what a newer version wrote from what is damaged: `inLegacyFormat` in `response.ts`. */
  "newer-formats": { since: "0.2.0", sent: "known" },
  /** A write that a replica mints may ask for the W of its bucket, which differs between two stages of a change of N. */
  "usual-w": { since: "0.3.0", sent: "known" },
  /** What a node says of itself, for people who ask another one: `messages/report.ts`. */
  reports: { since: "0.5.0", sent: "known" },
  /** What has changed in a bucket: `messages/changes.ts`. Buckets whose changes can be followed are stored, too. */
  changes: { since: "0.4.0", sent: "final" },
  /** Nodes that coordinate but hold no keys, and are no members: `messages/coordinator-heartbeat.ts`. */
  coordinators: { since: "0.5.0", sent: "final" },
  /** Cursors, sessions and causal contexts carry the cluster's identity. Clients store them, and send them to any node. */
  "bound-tokens": { since: "0.6.0", sent: "final" },
  /** Large values are stored apart from their records. */
  "values-apart": { since: "0.2.0", sent: "final" },
  /** The cluster document is decided by a majority of its voters. */
  "majority-decides": { since: "0.3.0", sent: "final" },
} as const satisfies Record<string, FeatureFacts>;

export type Feature = keyof typeof FEATURES;

type FeatureSent<M extends Moment> = {
  [F in Feature]: (typeof FEATURES)[F]["sent"] extends M ? F : never;
}[Feature];

/** A feature whose messages are sent to whoever knows it. */
export type KnownFeature = FeatureSent<"known">;

/** What a node says of its program whenever a connection to a peer is opened. Release 0.1.0 says nothing. */
export interface Introduction {
  readonly release: string;
  /** Names from {@link FEATURES}, and others that only later releases know. */
  readonly features: readonly string[];
  /**
   * Since when no earlier release has used its directory, by its wall clock (milliseconds since 1970); 0 if none ever
   * did.
   */
  readonly since: number;
  /** The identity of its cluster; undefined until the cluster is final. */
  readonly identity: string | undefined;
  /** Names its directory. */
  readonly directoryId?: string | undefined;
  /** The zone in which it stands by its own configuration. */
  readonly zone?: string | undefined;
  /** `coordinator`: it holds no keys, and is no member. */
  readonly role?: "coordinator" | undefined;
  /** The directories that it remembers of the node it speaks to; absent unless it knows which document it goes by. */
  readonly remembered?: readonly string[] | undefined;
  /** Whether the node it speaks to holds data of its cluster (`Layout.isEstablished`). Releases up to 0.5.0 omit it. */
  readonly established?: boolean | undefined;
}

/** Whether a message of this feature may be sent to a peer that said this of itself. */
export function isKnownTo(peer: Introduction | undefined, feature: KnownFeature): boolean {
  return peer !== undefined && peer.features.includes(feature);
}

/** The release whose formats this program writes once the cluster is final. Patch releases bring none. */
export const FINAL_RELEASE = withoutPatch(VERSION);
