import { NO_TIMESTAMP } from "../../core/hlc.ts";
import type { ClusterConfig } from "../../core/layout/cluster-config.ts";
import type { CursorTokens } from "../../core/listing/cursor-tokens.ts";
import { keyBelow } from "../../core/listing/key-range.ts";
import { ListedSizes } from "../../core/listing/listed-metadata.ts";
import type { SessionTokens } from "../../core/session/session-tokens.ts";
import type { ReplicaSet } from "../../core/layout/replica-set.ts";
import type { RecordView } from "../../core/version/view.ts";
import type { Instant } from "../../ports/clock.ts";
import type { ListRequest, ListResult, QuorumFacts, ReadResult } from "../../ports/operations.ts";
import type { Admission, AdmissionModules } from "../admission/admission.ts";
import { checkLease } from "../admission/lease-check.ts";
import { ConcurrencyLimit } from "../admission/concurrency-limit.ts";
import type { Deadline } from "../rounds/deadline.ts";
import { dependsOnConfig } from "../../core/layout/replica-set.ts";
import { bucketFor, quorumOf } from "../target.ts";
import { list, listHedging } from "./list.ts";
import type { ListModules } from "./list.ts";

/** Limit on listing pages built concurrently, since each needs much memory and many reads. */
const LISTS_MAX = 16;

interface ListingsModules extends ListModules {
  readonly admission: Admission;
  readonly awaitLease: AdmissionModules["awaitLease"];
  readonly cursors: CursorTokens;
  readonly clusterConfig: () => ClusterConfig;
  readonly sessions: SessionTokens;
}

export interface Listed extends ListResult {
  /** With `withValues`, for each key: its value if the replicas listed it, or undefined if it must still be read. */
  readonly known?: readonly (ReadResult | undefined)[];
}

/** Lists buckets page by page. It keeps no state between pages: the client carries the cursor. */
export class Listings {
  readonly #modules: ListingsModules;
  readonly #limit: ConcurrencyLimit;

  constructor(modules: ListingsModules) {
    this.#modules = { ...modules, hedging: listHedging() };
    this.#limit = new ConcurrencyLimit(
      { bound: "listsMax", max: LISTS_MAX, what: "listings" },
      modules,
    );
  }

  list(request: ListRequest): Promise<Listed> {
    return this.#list(request, this.#modules.clock.now());
  }

  async #list(request: ListRequest, begun: Instant): Promise<Listed> {
    const { admission, cursors, sessions } = this.#modules;
    const until = admission.endOf(begun, request.timeoutMs);
    const wanted = { op: "list", bucket: request.bucket } as const;
    const configWait = admission.caughtUp("not-applied", until, wanted);
    if (configWait !== undefined) await configWait;
    const { bucket, prefix, limit, timeoutMs } = request;
    const config = this.#modules.clusterConfig();
    const { layout } = config;
    const properties = bucketFor(config, request);
    const { mode } = properties;
    const { cursor, from } = request;
    const first = from && keyBelow(from);
    const after = cursor === undefined ? first : cursors.parse({ bucket, prefix }, cursor);
    const session = request.session === undefined ? undefined : sessions.parse(request.session);
    const rOf = (replicas: ReplicaSet): number => {
      const requested = quorumOf("r", request.r, { properties, replicas });
      return Math.max(requested, Math.min(session?.reach ?? 1, replicas.n));
    };
    const replicasOf = (partition: number): ReplicaSet => layout.replicaSet(partition, properties);
    const r = rOf(replicasOf(0));
    const needsLease = dependsOnConfig(r, replicasOf(0));
    const leaseWait = needsLease ? admission.awaitLease("not-applied", until, wanted) : undefined;
    if (leaseWait !== undefined) {
      await leaseWait;
      return this.#list(request, begun);
    }
    const about = { op: "list", mode, key: undefined } as const;
    const facts = { ...about, request, timeoutMs, begun, refused: "not-applied" } as const;
    const page = async (deadline: Deadline): Promise<Listed> => {
      const range = { bucket, prefix, after };
      const aliveAt = session?.state.clock ?? NO_TIMESTAMP;
      const sizes = request.withMetadata === true ? new ListedSizes() : undefined;
      // A session must check each value against what it has seen, which only a read does.
      const withValues = request.withValues === true && session === undefined;
      const plan = { range, limit, replicasOf, rOf, deadline, sizes, withValues, clock: aliveAt };
      const { keys, metadata, views, last, acked } = await list(plan, this.#modules);
      if (withValues && needsLease) {
        const { version } = config;
        await checkLease(
          { version, outcome: "not-applied", until: deadline.endsAt },
          this.#modules,
        );
      }
      const quorum = { needed: r, acked, epoch: layout.epoch.number };
      return {
        keys,
        ...(sizes && { metadata }),
        cursor: last === undefined ? undefined : cursors.tokenOf({ bucket, prefix }, last),
        session: session === undefined ? undefined : sessions.tokenOf(session),
        quorum,
        ...(withValues && { known: views.map((view) => view && resultOf(view, quorum)) }),
      };
    };
    return this.#limit.run(() => admission.run(facts, page));
  }
}

function resultOf({ version, expired, siblings }: RecordView, quorum: QuorumFacts): ReadResult {
  return { version, expired, siblings, context: undefined, quorum };
}
