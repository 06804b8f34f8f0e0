import { holdersNeeded, sizesOf, withoutExtra } from "../../core/buckets/quorum-sizes.ts";
import { KvError } from "../../core/errors.ts";
import type { NodeId } from "../../core/ids.ts";
import type { ReadAction } from "../../core/quorum/read-quorum.ts";
import { WriteQuorum } from "../../core/quorum/write-quorum.ts";
import type { RecordKey } from "../../core/record-key.ts";
import { traceFields } from "../../core/trace-context.ts";
import { BUGGIFY_PAUSE_MS } from "../../ports/buggify.ts";
import { sleep, type Instant } from "../../ports/clock.ts";
import type { ReplicaWrite } from "../../ports/peer-handler.ts";
import { OperationContext } from "../engine/operation-context.ts";
import type { RoundModules } from "../engine/engine.ts";
import type { Phase } from "../engine/phase.ts";
import { Round } from "../engine/round.ts";

export interface WriteBackPlan {
  readonly key: RecordKey;
  readonly preferenceList: readonly NodeId[];
  readonly extra: number;
  readonly r: number;
  readonly w: number;
  readonly opContext: OperationContext;
  /** When its rounds time out. Default: at the deadline. */
  readonly until?: Instant | undefined;
}

type WriteBack = Extract<ReadAction, { kind: "write-back" }>;

const WRITE_BACK: Phase<ReplicaWrite, "applied"> = {
  name: "write-back",
  send: ({ replica, deadline, span }, write, onResponse) =>
    replica.write(write, deadline, onResponse, span),
};

/**
 * Read repair: writes the merged record to every replica that is not known to have it. Waits until enough replicas have
 * it, or something newer, that no later read can miss it.
 *
 * A read must not return the record sooner. With N=3, R=2, suppose that only n1 has B, from a write that failed. A read
 * from n1 and n2 returns B, and the next one, from n2 and n3, would return the older A.
 *
 * @returns the number of replicas that have it, not counting the extra replicas of a moving partition
 * @throws KvError `read-unconfirmed`
 */
export async function writeBack(
  plan: WriteBackPlan,
  { record, holders, stale }: WriteBack,
  modules: RoundModules,
): Promise<number> {
  const { key, opContext, preferenceList, until } = plan;
  const { metrics } = modules.telemetry;
  if (modules.buggify("pause-before-write-back")) await sleep(modules.clock, BUGGIFY_PAUSE_MS);
  const needed = holdersNeeded(sizesOf(plan));
  const quorum = new WriteQuorum({ replicas: preferenceList, needed });
  for (const node of holders) quorum.add(node, { kind: "ok", value: "applied" });
  const behind = preferenceList.filter((node) => !holders.has(node));
  for (const node of stale) metrics.staleReplies.with(node).add();
  const round = new Round<ReplicaWrite, "applied">({
    phase: WRITE_BACK,
    item: { key, record, durability: "sync", purpose: "repair" },
    sharedKey: undefined,
    replicas: behind,
    quorum,
    opContext,
    until,
  });
  const end = await modules.engine.run(round);
  metrics.readRepairs.with(end).add();
  if (end === "met") return withoutExtra(quorum.acked, plan);
  throw new KvError(
    "read-unconfirmed",
    `${quorum.acked} of ${needed} required replicas store the version that was read${round.failures}`,
    { needed, acked: quorum.acked, atDeadline: end === "deadline" },
  );
}

/** Runs read repairs that their reads do not wait for. Above the limit, they are skipped and left to later reads. */
export class BackgroundRepairs {
  readonly #backgroundRepairsMax: number;
  readonly #timeoutMs: number;
  #running = 0;

  constructor(options: { backgroundRepairsMax: number; requestTimeoutMs: number }) {
    this.#backgroundRepairsMax = options.backgroundRepairsMax;
    this.#timeoutMs = options.requestTimeoutMs;
  }

  /** The repair gets its own deadline, because it outlives the read. */
  start(plan: WriteBackPlan, action: WriteBack, modules: RoundModules): void {
    const { clock, telemetry } = modules;
    if (this.#running >= this.#backgroundRepairsMax) {
      telemetry.metrics.refused.with("backgroundRepairsMax").add();
      return;
    }
    this.#running += 1;
    const opContext = new OperationContext(
      clock,
      this.#timeoutMs,
      this.#timeoutMs,
      plan.opContext.span,
    );
    writeBack({ ...plan, opContext, until: undefined }, action, modules)
      .catch((error: unknown) => {
        // The failure is already counted in metrics, and no client depends on the repair.
        if (!(error instanceof KvError))
          telemetry.log.error({ err: error, ...traceFields(opContext.span) }, "bug");
      })
      .finally(() => {
        this.#running -= 1;
      });
  }
}
