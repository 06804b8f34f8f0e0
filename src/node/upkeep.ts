import type { Coordinator } from "../coordinator/coordinator.ts";
import type { NodeId } from "../core/ids.ts";
import type { ClusterDocument } from "../core/layout/cluster-document.ts";
import type { RecordKey } from "../core/record-key.ts";
import type { MemberProgram } from "../core/layout/programs.ts";
import type { Clock } from "../ports/clock.ts";
import type { Rng } from "../ports/rng.ts";
import type { Telemetry } from "../ports/telemetry.ts";
import type { DocumentChanges } from "./document/document-changes.ts";
import type { Documents } from "./document/documents.ts";
import { Completion } from "./document/completion.ts";
import { Enrolment } from "./document/enrolment.ts";
import { FormerNames } from "./document/former-names.ts";
import { Sweeper } from "./forgetting/sweeper.ts";
import type { ForgettingOptions } from "./forgetting/forgetting.ts";
import type { Holdings } from "./holdings.ts";
import type { Membership } from "./membership/membership.ts";
import type { MemberReplicas } from "./peers/member-replicas.ts";
import { AntiEntropy } from "./repair/anti-entropy.ts";
import type { AntiEntropyOptions } from "./repair/anti-entropy.ts";
import { Hints } from "./repair/hints.ts";
import { DamageRepair } from "./repair/damage-repair.ts";
import { ValueCheck } from "./repair/value-check.ts";
import type { Store } from "./store/store.ts";
import { Stage } from "./transfer/stage.ts";
import { Transfers } from "./transfer/transfers.ts";
import { Finaliser } from "./document/finaliser.ts";
import type { FinaliserOptions } from "./document/finaliser.ts";

export interface UpkeepOptions extends AntiEntropyOptions, ForgettingOptions, FinaliserOptions {
  readonly id: NodeId;
  readonly requestTimeoutMaxMs: number;
}

interface UpkeepModules {
  readonly changes: DocumentChanges;
  readonly clock: Clock;
  readonly coordinator: Coordinator;
  readonly document: () => ClusterDocument;
  readonly documents: Documents;
  readonly holdings: Holdings;
  readonly membership: Membership;
  readonly programs: () => readonly MemberProgram[];
  readonly replicas: MemberReplicas;
  readonly rng: Rng;
  readonly store: Store;
  readonly telemetry: Telemetry;
}

/** What a node does by itself, without anybody's asking, so that the cluster stays whole and tidy. */
export class Upkeep {
  readonly antiEntropy: AntiEntropy;
  readonly completion: Completion;
  readonly enrolment: Enrolment;
  readonly finaliser: Finaliser;
  readonly stage: Stage;
  readonly transfers: Transfers;
  readonly #hints: Hints;
  readonly #sweeper: Sweeper;
  readonly #valueCheck: ValueCheck;
  readonly #formerNames: FormerNames;
  readonly #damageRepair: DamageRepair;

  constructor(options: UpkeepOptions, given: UpkeepModules) {
    const { coordinator, documents, holdings, membership, replicas, store } = given;
    const { forgetting, resync } = holdings;
    const modules = {
      ...given,
      ...store.records,
      forgetting,
      repair: (key: RecordKey, count: number) => coordinator.repair(key, count),
      renewActor: () => store.renewActor(),
      isBehind: () => documents.isBehind,
      isSteady: () => membership.propagation.isSteady,
      isServing: () => coordinator.isServing,
    };
    this.antiEntropy = new AntiEntropy(options, modules);
    this.completion = new Completion(modules);
    const isThere = (member: NodeId): boolean =>
      member === options.id || membership.isAtLeast(member, "late");
    this.enrolment = new Enrolment({ ...modules, isThere, self: options.id });
    this.stage = new Stage({ ...modules, self: options.id });
    this.#hints = new Hints(options, modules);
    replicas.watch((peer, key) => this.missed(peer, key));
    this.#sweeper = new Sweeper(options, {
      ...modules,
      horizonNow: () => forgetting.lowestFloor,
    });
    this.#valueCheck = new ValueCheck(modules);
    this.#formerNames = new FormerNames(options, modules);
    this.finaliser = new Finaliser(options, {
      ...modules,
      isClockRight: () => membership.clockGuard.isRight(),
    });
    this.#damageRepair = new DamageRepair(options, {
      ...modules,
      actor: () => store.directory.actor,
    });
    this.transfers = new Transfers({
      ...modules,
      isThere,
      remembered: (member) => resync.remembered(member),
      stage: this.stage,
      wakeHoldings: () => holdings.wake(),
    });
  }

  /** The peer has missed a write of this key. */
  missed(peer: NodeId, key: RecordKey): void {
    this.#hints.add(peer, key);
  }

  start(): void {
    this.antiEntropy.start();
    this.#sweeper.start();
    this.#valueCheck.start();
    this.#formerNames.start();
    this.finaliser.start();
    this.#damageRepair.start();
    this.transfers.start();
  }

  /** Requests under way end when they are answered. */
  async close(): Promise<void> {
    this.#damageRepair.stop();
    this.antiEntropy.stop();
    this.#hints.stop();
    this.enrolment.stop();
    this.finaliser.stop();
    this.#formerNames.stop();
    this.transfers.stop();
    await this.#sweeper.close();
    await this.#valueCheck.close();
  }
}
