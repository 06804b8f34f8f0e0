import { NOTHING_SEEN } from "../../core/causal/causal-context.ts";
import { latin1Text } from "../../core/encoding/bytes.ts";
import type { SequencerResponse } from "../../core/messages/sequencer.ts";
import type { RecordKey } from "../../core/record-key.ts";
import { NO_BALLOT } from "../../core/version/strong/ballot.ts";
import { digestOf } from "../../core/version/record.ts";
import type { StrongRecord } from "../../core/version/strong/strong-record.ts";
import { sleep } from "../../ports/clock.ts";
import type { Rng } from "../../ports/rng.ts";
import type { KeySequencer, SequencerPlan } from "../key-sequencer.ts";
import type { ForwardPlan } from "../rounds/forward.ts";
import type { WriteModules } from "../rounds/assign-timestamp.ts";
import { checkConnected } from "../rounds/replicate.ts";
import { queryRegister } from "./query-register.ts";
import { Proposal } from "./proposal.ts";
import type { Decided, Ground } from "./proposal.ts";

/** How often one operation may propose: when others outbid it, it goes on from what they wrote. */
const ROUNDS_MAX = 16;
/**
 * The pause before the next round is a random part of this, which doubles each time, so that one of two competing
 * proposers gets through.
 */
const PAUSE_MS = 4;
const PAUSE_MS_MAX = 256;
/**
 * Memory for leads, the registers for which a majority has promised this node's next ballot. Beyond it the oldest
 * lead is forgotten, which costs the next operation on that key one more round.
 */
const LEADS_BYTES_MAX = 16 * 1024 * 1024;
/** What a key, its votes and the bookkeeping of a Map cost beside the record's bytes. */
const LEAD_OVERHEAD_BYTES = 800;

/** The last proposal of this node that was decided for a key. Its acceptors have also promised the next ballot. */
type Lead = Pick<Decided, "record" | "votes">;

export interface ProposerModules extends WriteModules {
  readonly rng: Rng;
}

type ProposerPlan = ForwardPlan & Pick<SequencerPlan, "documentVersion">;

/**
 * Changes the registers of `strong` buckets by CASPaxos (Rystsov, "CASPaxos: Replicated State Machines without
 * logs", 2018). First a majority promises to accept nothing older, and tells what it has accepted. Then this node
 * proposes what is to follow, which is decided once a majority has accepted it. By accepting a proposal a replica
 * also promises the proposer's next ballot (section 2.2.1 of the paper). So a write takes one round and one fsync
 * as long as a single node proposes for its key.
 */
export class Proposer implements KeySequencer {
  readonly #modules: ProposerModules;
  readonly #leads = new Map<string, Lead>();
  #leadsBytes = 0;
  /**
   * The version of the cluster document by which the leads were won. By another one other replicas may make up a
   * majority, or the bucket may be a new one of the same name.
   */
  #documentVersion = 0;

  constructor(modules: ProposerModules) {
    this.#modules = modules;
  }

  async mint(plan: SequencerPlan, endTurn: () => void): Promise<SequencerResponse> {
    try {
      const decided = await this.propose(plan);
      const acked = decided.votes.acked - plan.extra;
      if (decided.kind === "unmet") return { kind: "unmet", record: decided.record, acked };
      const { stamp } = decided.version;
      return { kind: "written", stamp, acked, context: NOTHING_SEEN };
    } finally {
      endTurn();
    }
  }

  /**
   * To be called for one operation of a key at a time.
   *
   * @throws KvError `write-unavailable`, `no-space` when it is proven that nothing was applied;
   * `write-id-reused`; else `write-unknown`.
   */
  async propose(plan: ProposerPlan): Promise<Decided> {
    const modules = this.#modules;
    checkConnected(plan, modules);
    const { documentVersion } = plan;
    this.#goBy(documentVersion);
    const lead = this.#take(plan.key);
    const outbid = lead?.votes.outbid ?? NO_BALLOT;
    const proposal = new Proposal(plan, modules, outbid);
    // A replica that has promised a higher ballot to another proposer refuses the lead's ballot. The operation then
    // begins with a new ballot, above that one.
    let ground = lead && outbid === NO_BALLOT ? groundOf(lead) : undefined;
    if (ground !== undefined && lead !== undefined && proposal.changesNothing(ground.held)) {
      if (await isStillDecided(lead.record, plan, modules)) {
        this.#leadOn(plan.key, lead, documentVersion);
        return { kind: "unmet", ...lead };
      }
    }
    for (let round = 0; round < ROUNDS_MAX; round++) {
      ground ??= await proposal.prepare();
      const decided = ground && (await proposal.decide(ground));
      if (decided !== undefined) {
        this.#leadOn(plan.key, decided, documentVersion);
        return decided;
      }
      ground = undefined;
      const pauseMs = Math.min(PAUSE_MS * 2 ** round, PAUSE_MS_MAX);
      await sleep(modules.clock, pauseMs * modules.rng.fraction());
    }
    throw proposal.preemptedAgain(ROUNDS_MAX);
  }

  /** Removes the lead, so that no second proposal uses its ballot, whatever comes of the first. */
  #take(key: RecordKey): Lead | undefined {
    const id = latin1Text(key);
    const lead = this.#leads.get(id);
    if (lead !== undefined) this.#forget(id, lead);
    return lead;
  }

  #goBy(documentVersion: number): void {
    if (documentVersion === this.#documentVersion) return;
    this.#documentVersion = documentVersion;
    this.#leads.clear();
    this.#leadsBytes = 0;
  }

  #leadOn(key: RecordKey, { record, votes }: Lead, documentVersion: number): void {
    if (documentVersion !== this.#documentVersion) return;
    const id = latin1Text(key);
    const decided = { record, votes };
    this.#leads.set(id, decided);
    this.#leadsBytes += sizeOf(id, decided);
    for (const [eldest, lead] of this.#leads) {
      if (this.#leadsBytes <= LEADS_BYTES_MAX) return;
      this.#forget(eldest, lead);
    }
  }

  #forget(id: string, lead: Lead): void {
    this.#leads.delete(id);
    this.#leadsBytes -= sizeOf(id, lead);
  }
}

/**
 * Whether a majority still holds the record and has promised nothing since. Then the client can be told of it
 * without a proposal.
 */
async function isStillDecided(
  { digest }: StrongRecord,
  plan: ForwardPlan,
  modules: WriteModules,
): Promise<boolean> {
  const { quorum, end } = await queryRegister(plan, modules);
  return end === "met" && digestOf(quorum.decided.record) === digest;
}

function groundOf({ record }: Lead): Ground {
  return { ballot: record.promised, held: record.held };
}

function sizeOf(id: string, { record }: Lead): number {
  return LEAD_OVERHEAD_BYTES + id.length + record.bytes.length;
}
