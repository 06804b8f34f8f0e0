import type { Operation } from "../../../src/test-bench/checker/history.ts";
import type { SeededRng } from "../../../src/simulation/adapters/seeded-rng.ts";
import type { SupervisedMachine } from "../world/supervised-machine.ts";
import type { World } from "../world/world.ts";
import { attempt, type Plan } from "./attempt.ts";
import { Batch } from "./batch.ts";
import type { Client } from "./client.ts";
import { Failover, isRetriable, nextAttemptNumber } from "./failover.ts";
import { ATTEMPTS_MAX, REFUSED_PAUSE_MS, timeoutMs, withOtherContent } from "./plans.ts";

/** Of the requests of a burst. Only those with equal timeouts share a round. */
const OWN_TIMEOUT_SHARE = 1 / 8;

interface Call {
  readonly client: Client;
  readonly plan: Plan;
}

interface SenderModules {
  readonly world: World;
  /** The client's next operation. May read the key first. */
  readonly plan: (client: Client) => Promise<Plan>;
  /** A serving node, if possible not `last`. */
  readonly machine: (
    sender: Pick<Client, "rng" | "failover">,
    last: SupervisedMachine | undefined,
  ) => Promise<SupervisedMachine>;
}

/**
 * Sends the operations of several clients as batches. The items of a batch are concurrent, so each belongs to a client
 * of its own. The history then looks as if they had been sent alone, and every checker applies.
 */
export class BatchSender {
  readonly #clients: readonly Client[];
  readonly #modules: SenderModules;
  readonly #rng: SeededRng;
  readonly #failover: Failover;
  #machine: SupervisedMachine | undefined;

  constructor(clients: readonly Client[], modules: SenderModules) {
    this.#clients = clients;
    this.#modules = modules;
    this.#rng = modules.world.rng.fork("batches").fork(clients[0]?.number ?? 0);
    this.#failover = new Failover(modules.world, this.#rng.fork("failover"));
  }

  /** Sends one batch, and perhaps sends it again through other nodes. */
  async step(): Promise<void> {
    const { world, plan: planOf } = this.#modules;
    const { reuseShare, thinkMsMax } = world.scenario;
    const rng = this.#rng;
    await world.pause(rng.fraction() * thinkMsMax);
    const clients = this.#clients.slice(0, 1 + rng.below(this.#clients.length));
    const calls = await Promise.all(
      clients.map(async (client) => ({ client, plan: await planOf(client) })),
    );
    await (world.scenario.retries === undefined
      ? this.#repeatAll(calls)
      : this.#retryFailed(calls));
    const reused = calls
      .filter(({ plan }) => plan.kind !== "get" && rng.fraction() < reuseShare)
      .map(({ client, plan }) => ({ client, plan: withOtherContent(plan) }));
    if (reused.length > 0) await this.#send(reused);
    for (const client of clients) client.steps += 1;
  }

  async #repeatAll(calls: readonly Call[]): Promise<void> {
    for (let number = 1; ; number++) {
      const sent = calls.map(({ client, plan }) => ({
        client,
        plan: { ...plan, attempt: number },
      }));
      const operations = await this.#send(sent);
      if (number === ATTEMPTS_MAX || this.#rng.fraction() >= this.#retryShareAfter(operations))
        return;
      this.#modules.world.sometimes.note("a batch was retried with the same write ids");
    }
  }

  /** Like `KvClient`, resends only the items that have failed. */
  async #retryFailed(calls: readonly Call[]): Promise<void> {
    let open = calls.map((call) => ({ ...call, attempts: [] as Operation[] }));
    for (let number = 1; number <= ATTEMPTS_MAX && open.length > 0; number++) {
      const sent = open.map(({ client, plan, attempts }) => ({
        client,
        plan: { ...plan, attempt: nextAttemptNumber(attempts) },
      }));
      for (const [i, operation] of (await this.#send(sent)).entries())
        open[i]?.attempts.push(operation);
      open = open.filter(({ attempts }) => attempts.every(isRetriable));
    }
  }

  /** A client retries after an unknown outcome. A proxy that lost the response retries whatever the outcomes were. */
  #retryShareAfter(operations: readonly Operation[]): number {
    const { repeatShare, retryShare } = this.#modules.world.scenario;
    return operations.some(({ outcome }) => outcome === "unknown") ? retryShare : repeatShare;
  }

  async #send(calls: readonly Call[]): Promise<readonly Operation[]> {
    const { world } = this.#modules;
    const failover = this.#failover;
    const machine = await this.#modules.machine({ rng: this.#rng, failover }, this.#machine);
    this.#machine = machine;
    const isResponseLost = failover.losesResponse();
    const batch = world.scenario.batches?.areBursts === true ? undefined : new Batch();
    const shared = { timeoutMs: timeoutMs(this.#rng) };
    const attempts = calls.map(
      async ({ client: { number, token, contexts, conditions }, plan }) => {
        const hasOwnTimeout = batch === undefined && this.#rng.fraction() < OWN_TIMEOUT_SHARE;
        const request = {
          client: number,
          plan: hasOwnTimeout ? plan : { ...plan, ...shared },
          machine,
          token,
          batch,
        };
        const operation = await attempt(world, { ...request, isResponseLost });
        if (world.scenario.retries !== undefined) failover.note(operation);
        contexts.note(operation);
        conditions.note(operation);
        return operation;
      },
    );
    if (batch !== undefined) {
      machine.receive((operations) => batch.send(operations));
      countBatch(world, machine);
    }
    const operations = await Promise.all(attempts);
    const failed = operations.filter(({ outcome }) => outcome !== "ok").length;
    if (failed === operations.length) await world.pause(REFUSED_PAUSE_MS * this.#rng.fraction());
    else if (failed > 0) world.sometimes.note("only some items of a batch failed");
    return operations;
  }
}

function countBatch({ machines, sometimes }: World, sender: SupervisedMachine): void {
  sometimes.note("a batch was sent");
  if (sender.clusterConfig?.layout.transfer?.stage === "moving") {
    sometimes.note("a batch was sent while partitions moved");
  }
  if (!sender.isPreviousRelease && machines.some((it) => it.isPreviousRelease && it.isServing)) {
    sometimes.note("a batch was sent to a node with peers of the previous release");
  }
}
