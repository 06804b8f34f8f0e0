import type { Address } from "../address.ts";
import type { Authentication } from "./authentication.ts";

/** What a node reports about itself when a peer connection is opened. Release 0.1.0 sends no node info. */
export interface NodeInfo {
  readonly release: string;
  /** What it requires of its clients. */
  readonly authentication?: Authentication | undefined;
  /**
   * When an earlier release last used its data directory, in Unix milliseconds by its own clock; 0 if none ever did.
   */
  readonly since: number;
  /** Its cluster identity; undefined until the cluster's first finalisation. */
  readonly identity: string | undefined;
  readonly directoryId?: string | undefined;
  /** It runs with `--accept-data-loss`. */
  readonly acceptsDataLoss?: boolean | undefined;
  /** Its zone according to its own options. */
  readonly zone?: string | undefined;
  /** Its peer address according to its own options. */
  readonly ownAddress?: string | undefined;
  /** Its `--listen`, so that a peer that loses it can still point operators there. */
  readonly listen?: Address | undefined;
  /** Set for a coordinator-only node. */
  readonly role?: "coordinator" | undefined;
  /**
   * Unlike the fields above, this and `established` describe the receiver. These are the ids of the receiver's data
   * directories that the sender has recorded; absent until the sender knows its current cluster configuration.
   */
  readonly remembered?: readonly string[] | undefined;
  /**
   * Whether the receiver stores data of the sender's cluster (`Layout.isEstablished`).
   */
  readonly established?: boolean | undefined;
}
