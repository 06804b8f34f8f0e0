import type { Mode } from "../../core/buckets/bucket.ts";
import type { KvError } from "../../core/errors.ts";
import type { BucketName } from "../../core/ids.ts";
import type { ClusterConfig } from "../../core/layout/cluster-config.ts";
import type { RecordKey } from "../../core/record-key.ts";
import type { Content } from "../../core/version/version.ts";
import type { SentRequest, Traced } from "../../ports/operations.ts";
import type { Target } from "../target.ts";
import type { ConcurrencyLimit } from "./concurrency-limit.ts";
import type { AdmissionRequest } from "./config-guard.ts";

/** A client's operation as admission sees it: one key, a group of a batch, a transaction, or a page of a range. */
export interface Operation<R extends Route = Route> extends Pick<AdmissionRequest, "op"> {
  /** With `write`, it must also pass the guards of `write-guards.ts`. */
  readonly access: "read" | "write";
  readonly request: Traced & SentRequest;
  /** All of its buckets, if it may have more than `request.bucket`. */
  readonly buckets?: readonly BucketName[];
  /** Default: 1. */
  readonly attempt?: number;
  /** What is left of the client's timeout; undefined if it set none. */
  readonly timeoutMs: number | undefined;
  readonly group?: KeyGroup;
  /** Picks the replicas. It is called again after each wait. @throws KvError if the request is invalid */
  readonly route: (config: ClusterConfig) => R;
}

/** Where an operation goes, according to one cluster configuration. */
export interface Route {
  readonly mode: Mode;
  /** Its quorums must overlap those of other operations, which an outdated layout would break. */
  readonly needsLease: boolean;
  /** None for a page of a range. */
  readonly keys: readonly RoutedKey[];
  /** A limit on operations of its kind, besides that on all. */
  readonly limit?: ConcurrencyLimit;
}

export interface RoutedKey {
  /** What the client asks of the key. */
  readonly item: SentRequest & { readonly content?: Content | undefined };
  readonly target: Target;
}

/** The keys of a batch that run as one operation. Each counts as an operation in the limit and the metrics. */
export interface KeyGroup {
  /** Only `InflightOperations.releaseKey` changes it. */
  count: number;
  /** One for each key that has failed by itself. They are only counted, so their order is not that of the keys. */
  readonly errors: KvError[];
}

declare const ADMITTED: unique symbol;

/** A key that has passed `Admission.run`, the only source of this type. The protocols start on no other. */
export type AdmittedKey = RecordKey & { readonly [ADMITTED]: true };

export interface AdmittedTarget extends Target {
  readonly key: AdmittedKey;
}

export type Admitted<K extends RoutedKey> = K & { readonly target: AdmittedTarget };

export type AdmittedRoute<R extends Route> = Omit<R, "keys"> & {
  readonly keys: AllAdmitted<R["keys"]>;
};

type AllAdmitted<Keys extends readonly RoutedKey[]> = { [At in keyof Keys]: Admitted<Keys[At]> };
