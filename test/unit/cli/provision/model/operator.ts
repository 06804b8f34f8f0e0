// An operator who follows the manual and the printed advice, one command a turn, and knows nothing else.
import type { Task } from "../../../../../src/cli/provision/rotation-plan.ts";
import type { SeededRng } from "../../../../../src/simulation/adapters/seeded-rng.ts";
import type { Machine } from "./cluster.ts";
import type { Commands, Flags } from "./commands.ts";

/** @returns what happened, for the trace */
type Action = () => string;

export class Operator {
  /** `kv rotate` has said done, and `kv status` healthy. */
  isFinished = false;
  readonly #commands: Commands;
  readonly #rng: SeededRng;
  #actions: Action[] = [];
  #start: NonNullable<Flags["start"]>;
  #without: readonly string[] = [];
  #clientsReady = false;
  #retireNow = false;
  #isTheftOpen = false;

  constructor(commands: Commands, start: NonNullable<Flags["start"]>, rng: SeededRng) {
    this.#commands = commands;
    this.#start = start;
    this.#rng = rng;
  }

  act(): string {
    return this.#actions.shift()?.() ?? this.#rotate();
  }

  /** Drops the commands that were printed before. Until a theft is dealt with, its procedure starts over. */
  notice(event: "machine" | "lost" | "restored" | "theft"): void {
    this.isFinished = false;
    if (event === "machine") {
      if (this.#actions[0] !== this.#rebuild) this.#actions = [];
      return;
    }
    this.#isTheftOpen ||= event === "theft";
    this.#clientsReady = false;
    this.#actions = event === "restored" && !this.#isTheftOpen ? [] : [this.#rebuild];
  }

  get hasDirectory(): boolean {
    return this.#actions[0] !== this.#rebuild;
  }

  /** On any member, and then on those that the refusals name. */
  readonly #rebuild: Action = () => {
    const { cluster } = this.#commands;
    const tried: string[] = [];
    let id = cluster.reporting[this.#rng.below(cluster.reporting.length)]?.id;
    while (id !== undefined && !tried.includes(id)) {
      tried.push(id);
      id = this.#commands.recover(cluster.machine(id))?.id;
    }
    this.#actions = id === undefined ? [] : [this.#rebuild];
    this.#start = this.#isTheftOpen ? ["secret"] : [];
    this.#clientsReady = false;
    return `kv init --recover on ${tried.join(", then ")}${id === undefined ? "" : ": refused"}`;
  };

  #rotate(): string {
    const commands = this.#commands;
    const { cluster, directory } = commands;
    const lead = commands.lead();
    if (lead?.kind === "retired-secret") {
      commands.directory = { ...directory, secrets: directory.secrets.slice(0, 1) };
      return "rm secret-former";
    }
    if (lead !== undefined || !cluster.users.has(directory.token)) return this.#rebuild();
    this.#without = this.#without.filter((id) => !cluster.reporting.includes(cluster.machine(id)));
    const step = commands.rotate({
      start: this.#start,
      without: this.#without,
      clientsReady: this.#clientsReady,
      retireNow: this.#retireNow,
    });
    const start = this.#start.length === 0 ? "" : ` --start ${this.#start.join()}`;
    this.#start = [];
    const { users = [], isTheft = false } = commands.directory.loss ?? {};
    if (isTheft || step.kind === "done") for (const { name } of users) cluster.users.delete(name);
    if (step.kind !== "switch-ca" && step.kind !== "retire") this.#actions = this.#follow(step);
    return `kv rotate${start}: ${JSON.stringify(step)}`;
  }

  #follow(task: Task): Action[] {
    const { cluster } = this.#commands;
    switch (task.kind) {
      case "install":
        return task.ids.map((id) => () => this.#install(id, task.forced.includes(id)));
      case "restart":
        cluster.machine(task.id).start(this.#rng.below(3));
        return [];
      case "await-nodes":
        this.#without = cluster.machines
          .filter((one) => !cluster.reporting.includes(one))
          .map(({ id }) => id);
        return [];
      case "await-restart":
        return task.replace.map((id) => () => this.#replace(cluster.machine(id)));
      case "await-clients":
        if (this.#rng.below(2) === 0) return [];
        cluster.clientCas = this.#commands.directory.cas;
        this.#clientsReady = true;
        return [];
      case "await-tokens":
        if (this.#rng.below(2) === 0) this.#retireNow = true;
        else for (const machine of cluster.machines) machine.uptimeSeconds += 86_400;
        return [];
      case "await-proxies":
        throw new Error("the model has no proxy");
      case "done":
        this.#commands.directory = { ...this.#commands.directory, loss: undefined };
        this.isFinished = cluster.isHealthy;
        this.#isTheftOpen &&= !this.isFinished;
        return this.#without.map((id) => () => this.#replace(cluster.machine(id)));
    }
  }

  #install(id: string, isForced: boolean): string {
    const bundle = this.#commands.directory.bundles.get(id);
    if (bundle === undefined) throw new Error(`${id} has no bundle`);
    const advice = this.#commands.cluster
      .machine(id)
      .install(bundle, isForced ? "required" : "all");
    if (advice !== undefined) this.#actions = advice === "rebuild" ? [this.#rebuild] : [];
    return `kv install ${id}${advice === undefined ? "" : `: refused, and advises: ${advice}`}`;
  }

  #replace(old: Machine): string {
    const machine = this.#commands.replacement(old.id);
    if (machine === undefined)
      return `kv init --replace ${old.id}: refused, and advises: kv rotate`;
    const { machines } = this.#commands.cluster;
    machines[machines.indexOf(old)] = machine;
    machine.start(1 + this.#rng.below(5));
    this.#without = this.#without.filter((id) => id !== old.id);
    return `kv init --replace ${old.id}`;
  }
}
