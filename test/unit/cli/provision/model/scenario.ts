// One run of the model: a rotation, up to five faults at random turns, and the checks.
import { generationOf } from "../../../../../src/cli/provision/ca-order.ts";
import { SeededRng } from "../../../../../src/simulation/adapters/seeded-rng.ts";
import type { Machine } from "./cluster.ts";
import { Commands, type Directory, type Rules } from "./commands.ts";
import { Operator } from "./operator.ts";

/** The longest recovery takes about a third of this. */
const TURNS_AFTER_FAULTS_MAX = 300;
const STARTS = [[], ["secret"], ["ca"], ["secret", "ca"], ["secret", "ca"]] as const;
const FAULTS = [
  "a machine dies",
  "a dead machine boots again",
  "a node restarts",
  "the directory is lost",
  "the directory is restored from a backup",
  "the directory is stolen",
  "a machine is stolen with the directory",
  "a cron job renews the certificates",
] as const;

type Fault = (typeof FAULTS)[number];

/** One of the faults comes after at most one of these numbers of turns. */
interface Episode {
  readonly faults: readonly Fault[];
  readonly turnsMax: readonly number[];
}

const ANY: Episode = { faults: FAULTS, turnsMax: [3, 12, 40] };
const LOSSES = FAULTS.filter((fault) => fault.startsWith("the directory"));
/** Half of the runs. Uniform faults seldom bring back a machine with a stage that the others have skipped. */
const RETURN_DURING_RECOVERY: readonly Episode[] = [
  { faults: ["a machine dies"], turnsMax: [3, 3, 25] },
  { faults: LOSSES, turnsMax: [0, 0, 5] },
  { faults: ["a dead machine boots again"], turnsMax: [8, 16, 30] },
  { faults: [...LOSSES, "a node restarts"], turnsMax: [0, 3, 12] },
  ANY,
];

export type Violation =
  | "the advice never ends"
  | "the quorum is lost"
  | "a stolen secret is valid"
  | "a stolen key is valid"
  | "a stolen token is valid"
  | "a certificate is issued under an old CA";

export interface Outcome {
  readonly violation: Violation | undefined;
  readonly trace: readonly string[];
}

export function runScenario(rules: Rules, seed: number): Outcome {
  const scenario = new Scenario(rules, new SeededRng(seed));
  return { violation: scenario.run(), trace: scenario.trace };
}

class Scenario {
  readonly trace: string[] = [];
  readonly #rng: SeededRng;
  readonly #commands: Commands;
  readonly #operator: Operator;
  readonly #backups = new Set<Directory>();
  /** The names of secrets, tokens and CAs. A node's key is valid as long as its CA is. */
  readonly #loot = new Set<string | undefined>();
  readonly #stolenMachines = new Set<Machine>();
  #violation: Violation | undefined;

  constructor(rules: Rules, rng: SeededRng) {
    this.#rng = rng;
    const ids = ["n1", "n2", "n3", "n4", "n5"].slice(0, this.#pick([3, 3, 3, 5]));
    this.#commands = new Commands(rules, ids);
    this.#operator = new Operator(this.#commands, this.#pick(STARTS), rng.fork("operator"));
  }

  run(): Violation | undefined {
    const isDirected = this.#rng.below(2) === 0;
    const count = isDirected ? RETURN_DURING_RECOVERY.length : 1 + this.#rng.below(5);
    for (let at = 0; at < count; at++) {
      const { faults, turnsMax } = (isDirected ? RETURN_DURING_RECOVERY[at] : undefined) ?? ANY;
      this.#runTurns(this.#rng.below(this.#pick(turnsMax) + 1));
      if (this.#violation !== undefined) return this.#violation;
      let fault = this.#pick(faults);
      while (!this.#inject(fault)) fault = this.#pick(FAULTS);
      this.trace.push(fault);
    }
    this.#runTurns(TURNS_AFTER_FAULTS_MAX);
    return this.#violation ?? (this.#operator.isFinished ? undefined : "the advice never ends");
  }

  #runTurns(count: number): void {
    const { cluster } = this.#commands;
    for (let turn = 0; turn < count && !this.#operator.isFinished && !this.#violation; turn++) {
      if (this.#operator.hasDirectory) this.#backups.add(this.#commands.directory);
      this.trace.push(this.#operator.act());
      if (!cluster.hasQuorum()) this.#violation = "the quorum is lost";
      else if (this.#operator.isFinished) this.#violation = this.#validLoot();
      for (const machine of cluster.machines)
        machine.busyTurns = Math.max(0, machine.busyTurns - 1);
    }
  }

  #validLoot(): Violation | undefined {
    const { machines, users } = this.#commands.cluster;
    const isStolen = (name: string): boolean => this.#loot.has(name);
    if (machines.some(({ secrets, files }) => [...secrets, ...files.secrets].some(isStolen)))
      return "a stolen secret is valid";
    // The connections that a removed CA has authenticated last until a restart.
    if (machines.some((one) => one.hasRemovedCa || one.files.cas.some((ca) => isStolen(ca.keyId))))
      return "a stolen key is valid";
    return [...users].some(isStolen) ? "a stolen token is valid" : undefined;
  }

  /** No fault takes the quorum by itself. @returns whether it was possible */
  #inject(fault: Fault): boolean {
    const [commands, operator] = [this.#commands, this.#operator];
    const { cluster } = commands;
    const machine = this.#pick(cluster.machines);
    switch (fault) {
      case "a machine dies":
      case "a machine is stolen with the directory":
        if (!machine.isUp || !cluster.hasQuorum(machine)) return false;
        machine.isUp = false;
        if (fault === "a machine dies") break;
        this.#stolenMachines.add(machine);
        for (const name of [...machine.files.secrets, machine.files.certificate.issuer.keyId])
          this.#loot.add(name);
        return this.#inject("the directory is stolen");
      case "a dead machine boots again": {
        const dead = cluster.machines.find((one) => !one.isUp && !this.#stolenMachines.has(one));
        if (dead === undefined) return false;
        dead.start(1);
        break;
      }
      case "a node restarts":
        if (!machine.isUp || !cluster.canRestart(machine)) return false;
        machine.start(1);
        break;
      case "the directory is lost":
        operator.notice("lost");
        return true;
      case "the directory is restored from a backup":
        commands.directory = this.#pick([commands.directory, ...this.#backups]);
        operator.notice("restored");
        return true;
      case "the directory is stolen": {
        const { secrets, signer, next, token } = commands.directory;
        for (const name of [...secrets, signer?.keyId, next?.keyId, token]) this.#loot.add(name);
        operator.notice("theft");
        return true;
      }
      case "a cron job renews the certificates":
        return this.#renew();
    }
    operator.notice("machine");
    return true;
  }

  /** The job has its own copy of the directory, of any age. */
  #renew(): boolean {
    const commands = this.#commands;
    const copy = this.#pick([commands.directory, ...this.#backups]);
    const { signer } = copy;
    if (signer === undefined || commands.lead(copy) !== undefined) return true;
    const issuers = commands.cluster.reporting.map(({ files }) => files.certificate.issuer);
    if (issuers.some((issuer) => generationOf(issuer) > generationOf(signer)))
      this.#violation = "a certificate is issued under an old CA";
    if (copy !== commands.directory) return true;
    commands.renew();
    this.#operator.notice("machine");
    return true;
  }

  #pick<T>(items: readonly T[]): T {
    return items[this.#rng.below(items.length)] as T;
  }
}
