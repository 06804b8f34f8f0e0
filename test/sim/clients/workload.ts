import type { History, Operation } from "../../../src/test-bench/checker/history.ts";
import { NEW_SESSION } from "../../../src/core/session/session-tokens.ts";
import { attempt, type Plan } from "./attempt.ts";
import { BatchSender } from "./batch-sender.ts";
import type { Client } from "./client.ts";
import { Collections } from "./collections.ts";
import { Conditions, presentAfter } from "./conditions.ts";
import { Contexts } from "./contexts.ts";
import { writeIdFor } from "./derived-ids.ts";
import { Failover, isRetriable, nextAttemptNumber } from "./failover.ts";
import { NO_VERSION } from "../../../src/test-bench/workload/etags.ts";
import type { SupervisedMachine } from "../world/supervised-machine.ts";
import { ATTEMPTS_MAX, nextPlan, REFUSED_PAUSE_MS, withOtherContent } from "./plans.ts";
import type { World } from "../world/world.ts";

/**
 * Clients start no operation after this much virtual time. If all machines lose power several times
 * a second, an operation takes a second; a run that then completes fewer operations is slow, not
 * stuck.
 */
const WORK_MS_MAX = 300_000;

/** The clients of a run. Each performs operations sequentially, through any node that is up. */
export class Workload {
  readonly #world: World;
  readonly #collections: Collections | undefined;
  #begun = 0;
  /** The start of a run whose faults begin later. */
  #faultless = { operations: 0, untilMs: 0 };
  #clientsLeft: number;

  constructor(world: World) {
    this.#world = world;
    const { batches, clients, workload } = world.scenario;
    if (workload === "set" || workload === "counter") {
      this.#collections = new Collections(world.scenario, {
        now: () => world.instant(),
        nextId: () => this.#nextId(),
        get: (client, plan) => this.#get(client, plan),
        put: (client, plan) => this.#put(client, plan),
      });
    }
    this.#clientsLeft = clients;
    const waiting = Array.from({ length: clients }, (_, number) => this.#client(number));
    const fail = (error: unknown): void => void world.bugs.push(error);
    for (const client of waiting.splice(0, batches?.singleClients ?? clients)) {
      this.#run(client).catch(fail);
    }
    while (waiting.length > 0) this.#runBatches(waiting.splice(0, batches?.sizeMax)).catch(fail);
  }

  get isDone(): boolean {
    return this.#clientsLeft === 0;
  }

  /**
   * The run's set or counter operations, if any, including a final read of each collection after
   * recovery.
   */
  async end(): Promise<Pick<History, "collections">> {
    const { scenario } = this.#world;
    await this.#collections?.readAll(this.#client(scenario.clients));
    return { collections: this.#collections?.operations };
  }

  #client(number: number): Client {
    const rng = this.#world.rng.fork("workload").fork(number);
    return {
      number,
      rng,
      ttlRng: rng.fork("ttl"),
      contexts: new Contexts(rng.fork("contexts")),
      conditions: new Conditions(rng.fork("conditions")),
      failover: new Failover(this.#world, rng.fork("failover")),
      steps: 0,
      lastMachine: undefined,
      session: { keys: [], lastRead: undefined },
      token: this.#world.scenario.sessionTokens === true ? { text: NEW_SESSION } : undefined,
    };
  }

  #checkForWork(): boolean {
    const { areFaultsSuspended, scenario, time } = this.#world;
    if (time.now() >= WORK_MS_MAX) return false;
    // Only operations under faults count towards the length of a run.
    if (areFaultsSuspended) this.#faultless = { operations: this.#begun, untilMs: time.now() };
    return (
      this.#begun - this.#faultless.operations < scenario.operations &&
      time.now() - this.#faultless.untilMs < (scenario.batches?.workMsMax ?? Infinity)
    );
  }

  async #run(client: Client): Promise<void> {
    const { scenario } = this.#world;
    while (this.#checkForWork()) {
      await this.#world.pause(client.rng.fraction() * scenario.thinkMsMax);
      if (this.#collections === undefined) await this.#step(client);
      else await this.#collections.step(client);
      client.steps += 1;
    }
    this.#clientsLeft -= 1;
  }

  async #runBatches(clients: readonly Client[]): Promise<void> {
    const sender = new BatchSender(clients, {
      world: this.#world,
      plan: async (client) => {
        const planned = nextPlan(this.#world.scenario, client, this.#nextId());
        return this.#withCondition(client, await this.#withContext(client, planned));
      },
      machine: (sender, last) => this.#someMachine(sender, last),
    });
    while (this.#checkForWork()) await sender.step();
    this.#clientsLeft -= clients.length;
  }

  async #step(client: Client): Promise<void> {
    const { scenario } = this.#world;
    const planned = nextPlan(scenario, client, this.#nextId());
    const plan = await this.#withCondition(client, await this.#withContext(client, planned));
    if (scenario.retries !== undefined) return this.#call(client, plan);
    const hops = scenario.workload === "sessions";
    const machine = await this.#someMachine(client, hops ? client.lastMachine : undefined);
    client.lastMachine = machine;
    const { outcome } = await this.#attempt(client, plan, machine);
    if (plan.kind !== "get") await this.#afterWrite(client, { plan, machine, outcome });
  }

  /** One call of `KvClient`: its attempts share a write id, and each goes to another node than the one before. */
  async #call(client: Client, plan: Plan): Promise<void> {
    const attempts: Operation[] = [];
    let machine: SupervisedMachine | undefined;
    while (attempts.length < ATTEMPTS_MAX && attempts.every(isRetriable)) {
      machine = await this.#someMachine(client, machine);
      const numbered = { ...plan, attempt: nextAttemptNumber(attempts) };
      attempts.push(await this.#attempt(client, numbered, machine));
    }
  }

  #nextId(): string {
    this.#begun += 1;
    return writeIdFor(this.#world, `${this.#world.scenario.seed}.${this.#begun}`);
  }

  async #get(client: Client, plan: Plan): Promise<Operation> {
    return this.#attempt(client, plan, await this.#someMachine(client, undefined));
  }

  /** Writes with retries. @returns the combined outcome of all attempts. */
  async #put(client: Client, plan: Plan): Promise<Operation["outcome"]> {
    const machine = await this.#someMachine(client, undefined);
    const { outcome } = await this.#attempt(client, plan, machine);
    return this.#afterWrite(client, { plan, machine, outcome });
  }

  /**
   * Retries like a client after an unknown outcome, or like a proxy that lost the response to a
   * successful write.
   */
  async #afterWrite(
    client: Client,
    first: { plan: Plan; machine: SupervisedMachine; outcome: Operation["outcome"] },
  ): Promise<Operation["outcome"]> {
    const { retryShare, repeatShare, reuseShare } = this.#world.scenario;
    const { rng } = client;
    let { plan, machine, outcome } = first;
    const outcomes = new Set([outcome]);
    while (plan.attempt < ATTEMPTS_MAX) {
      const share = outcome === "ok" ? repeatShare : outcome === "unknown" ? retryShare : 0;
      if (rng.fraction() >= share) break;
      this.#world.sometimes.note(`a write was retried that was ${outcome}`);
      plan = { ...plan, attempt: plan.attempt + 1 };
      machine = await this.#someMachine(client, machine);
      ({ outcome } = await this.#attempt(client, plan, machine));
      outcomes.add(outcome);
    }
    if (rng.fraction() < reuseShare) await this.#reuse(client, plan);
    return outcomes.has("ok") ? "ok" : outcomes.has("unknown") ? "unknown" : "not-applied";
  }

  async #reuse(client: Client, plan: Plan): Promise<void> {
    this.#world.sometimes.note("a write id was used again with other content");
    await this.#attempt(client, withOtherContent(plan), await this.#someMachine(client, undefined));
  }

  async #attempt(client: Client, plan: Plan, machine: SupervisedMachine): Promise<Operation> {
    const { number, token, failover } = client;
    const isResponseLost = failover.losesResponse();
    const request = { client: number, plan, machine, token, isResponseLost };
    const operation = await attempt(this.#world, request);
    if (this.#world.scenario.retries !== undefined) failover.note(operation);
    client.contexts.note(operation);
    client.conditions.note(operation);
    if (operation.outcome !== "ok" && operation.error !== "condition-unmet") {
      await this.#world.pause(REFUSED_PAUSE_MS * client.rng.fraction());
    }
    return operation;
  }

  /** Gives a write its context, if the bucket keeps siblings. May read the key first. */
  async #withContext(client: Client, plan: Plan): Promise<Plan> {
    const { siblings } = this.#world.scenario;
    if (siblings === undefined || plan.kind === "get") return plan;
    const { contexts } = client;
    const { key } = plan;
    const passesOn = siblings.passesContextsOn === true && client.number % 3 === 0;
    const context = passesOn ? contexts.ofLastWrite(key) : undefined;
    if (context !== undefined) {
      this.#world.sometimes.note("a writer passed on the context of its last write");
      return { ...plan, context };
    }
    switch (contexts.choose(siblings)) {
      case "blind":
        return plan;
      case "stale":
        return { ...plan, context: contexts.any(key) };
      case "foreign":
        return { ...plan, context: contexts.ofOther(key) };
      case "last":
        return { ...plan, context: contexts.last(key) };
      case "fresh": {
        const get: Plan = { ...plan, kind: "get", r: this.#world.scenario.r };
        const machine = await this.#someMachine(client, undefined);
        const { causality } = await this.#attempt(client, get, machine);
        return { ...plan, context: causality?.context };
      }
    }
  }

  /** Gives a write its condition, if the bucket is strong. May read the key first. */
  async #withCondition(client: Client, plan: Plan): Promise<Plan> {
    const { strong, r } = this.#world.scenario;
    if (strong === undefined || plan.kind === "get") return plan;
    const { conditions } = client;
    const { key } = plan;
    switch (conditions.choose(strong)) {
      case "none":
        return plan;
      case "create":
        return { ...plan, condition: NO_VERSION };
      case "stale":
        return { ...plan, condition: conditions.any(key) };
      case "last":
        return { ...plan, condition: conditions.last(key) };
      case "fresh": {
        const get: Plan = { ...plan, kind: "get", r };
        const machine = await this.#someMachine(client, undefined);
        return { ...plan, condition: presentAfter(await this.#attempt(client, get, machine)) };
      }
    }
  }

  /**
   * Picks a serving node, if possible not the previous one or one that is resting, and waits while there is none. At the
   * end of a run only members are used: a node that was removed as dead may still be up, and
   * rejects everything.
   */
  async #someMachine(
    { rng, failover }: Pick<Client, "rng" | "failover">,
    last: SupervisedMachine | undefined,
  ): Promise<SupervisedMachine> {
    for (;;) {
      const candidates = this.isDone ? this.#world.now.members : this.#world.machines;
      const ready = candidates.filter((machine) => machine.isServing);
      const others = ready.filter((it) => it !== last && !failover.isResting(it.id));
      const choices = others.length > 0 ? others : ready;
      const machine = choices[rng.below(Math.max(1, choices.length))];
      if (machine !== undefined) return machine;
      await this.#world.pause(20);
    }
  }
}
