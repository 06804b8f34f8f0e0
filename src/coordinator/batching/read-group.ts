import { assert } from "../../core/assert.ts";
import type { Mode } from "../../core/buckets/bucket.ts";
import { withExtra } from "../../core/buckets/quorum-sizes.ts";
import { KvError } from "../../core/errors.ts";
import type { NodeId } from "../../core/ids.ts";
import type { DigestResponse, ReadResponse } from "../../core/messages/response.ts";
import { Tally, type Verdict } from "../../core/quorum/tally.ts";
import type { RecordKey } from "../../core/record-key.ts";
import { responseAt, type GroupResponse } from "../../core/response.ts";
import { digestOf } from "../../core/version/record.ts";
import type { ProtocolModules, ReadReply } from "../protocol.ts";
import { PROTOCOLS } from "../protocols.ts";
import { readFailure } from "../rounds/quorum-read.ts";
import { cachedCosts, queryOrder } from "../rounds/round.ts";
import {
  GroupRound,
  type EndedSubgroup,
  type Send,
  type SubgroupQuorum,
} from "../rounds/group-round.ts";
import { readDistinct } from "./distinct-keys.ts";
import type { GroupRun, Group, GroupedKey, ReadItem } from "./plan.ts";

type Found = ReadResponse | DigestResponse;

/** `replies` is set once a round has found that the key's replicas disagree. */
type KeyRead = GroupedKey<ReadItem> & { readonly replies?: readonly ReadReply[] };
type Keys = readonly [KeyRead, ...KeyRead[]];

/**
 * Reads a group of a batch's keys in one round, with one message per node: each key's record from one replica, and its
 * digest from R − 1 others. A hot key's replicas often disagree only because a write is in flight, so such keys share a
 * second round, for R records. An `lww` or `siblings` key that still differs is then repaired. Any other undecided key,
 * such as one whose value is too large for a group's response, is read as a single operation.
 *
 * A group is the keys that share their bucket and quorum settings. A subgroup is those of them that also have the same
 * replicas, and so can share one quorum.
 */
export function readGroup(
  group: Group<ReadItem>,
  run: GroupRun,
  modules: ProtocolModules,
): Promise<void> {
  return new GroupRead(group, run, modules).read([...group.subgroups.values()]);
}

class GroupRead {
  readonly #mode: Mode;
  readonly #r: number;
  readonly #run: GroupRun;
  readonly #modules: ProtocolModules;

  constructor({ first, quorumSize }: Group<ReadItem>, run: GroupRun, modules: ProtocolModules) {
    this.#mode = first.target.properties.mode;
    this.#r = quorumSize;
    this.#run = run;
    this.#modules = modules;
  }

  read(subgroups: readonly Keys[]): Promise<void> {
    return this.#round(subgroups, this.#senderOf("digestMany"), (disagreeing) =>
      this.#round(disagreeing, undefined, async (still) => {
        await Promise.all(still.flat().map((key) => this.#repair(key)));
      }),
    );
  }

  #round(
    subgroups: readonly Keys[],
    sendDigest: Send<RecordKey, Found> | undefined,
    onDisagreeing: (subgroups: readonly Keys[]) => Promise<void>,
  ): Promise<void> {
    // Each subgroup queries its replicas in the order of these costs, the cheapest first.
    const costs = cachedCosts(this.#modules.replicas);
    const quorums = subgroups.map((keys) => {
      const order = queryOrder(costs, keys[0].target.preferenceList);
      return new SubgroupRead(keys, this.#tieBreakersFirst(order, keys[0]), this.#r);
    });
    return new GroupRound<RecordKey, Found, SubgroupRead>(
      {
        name: "read",
        quorums,
        deadline: this.#run.deadline,
        send: this.#senderOf("readMany"),
        sendDigest,
        onEnded: (ended) => {
          const left = ended
            .map((each) => this.#settle(each))
            .filter((keys): keys is Keys => keys.length > 0);
          return left.length === 0 ? undefined : onDisagreeing(left);
        },
      },
      this.#modules,
    ).run();
  }

  /** Any majority that agrees decides a `strong` read, so its second round prefers the replicas not heard yet. */
  #tieBreakersFirst(order: readonly NodeId[], { replies }: KeyRead): readonly NodeId[] {
    if (replies === undefined || this.#mode !== "strong") return order;
    const unheard = order.filter(
      (node) => !hasReplyOf(node, replies) && this.#modules.replicas.isPrompt(node),
    );
    return [...new Set([...unheard, ...order])];
  }

  #senderOf(method: "readMany" | "digestMany"): Send<RecordKey, Found> {
    const { deadline } = this.#run;
    return (replica, keys, onResponse, span) =>
      readDistinct(keys, onResponse, (distinct, respond) =>
        replica[method](distinct, deadline.at, respond, span),
      );
  }

  /** @returns the keys whose replicas disagree, and that stay in the group */
  #settle({
    quorum: { keys, messages, tally },
    end,
    selector,
  }: EndedSubgroup<SubgroupRead>): readonly KeyRead[] {
    const run = this.#run;
    // The subgroup has not reached its quorum, so all of its keys fail.
    if (end !== "met") {
      const error = readFailure(end, { needed: tally.needed, acked: tally.succeeded }, selector);
      for (const key of keys) run.settle(key, { kind: "failed", error });
      return [];
    }
    const isStrong = this.#mode === "strong";
    const disagreeing: KeyRead[] = [];
    keys.forEach((key, at) => {
      const replies = messages.map(({ node, response }) => ({
        node,
        response: responseAt(response, at),
      }));
      // Both rounds ran during this read, so their responses may form one majority, in which each replica counts once.
      if (isStrong && key.replies !== undefined)
        replies.push(...key.replies.filter(({ node }) => !hasReplyOf(node, replies)));
      const operation = {
        request: key.item,
        target: key.target,
        r: this.#r,
        deadline: run.deadline,
      };
      const result = PROTOCOLS[this.#mode].readFrom(operation, replies, this.#modules);
      if (result !== undefined) return run.settle(key, { kind: "read", result });
      const found = replies.flatMap(({ response }) =>
        response.kind === "ok" ? [response.value] : [],
      );
      // A replica sends a digest in place of a large record, so any record in a response proves that it is small.
      const records = found.filter((value) => "record" in value).length;
      const mayStay =
        key.replies === undefined ? records > 0 : !isStrong && records === found.length;
      if (mayStay && found.length >= tally.needed && disagree(found))
        disagreeing.push({ ...key, replies });
      else run.runAsSingle(key, records > 0 ? "small" : "unknown");
    });
    return disagreeing;
  }

  async #repair(key: KeyRead): Promise<void> {
    const { item: request, target, replies } = key;
    assert(replies !== undefined, "a repair continues from a quorum of responses");
    const operation = { request, target, r: this.#r, deadline: this.#run.deadline, replies };
    try {
      const result = await PROTOCOLS[this.#mode].read(operation, this.#modules);
      this.#run.settle(key, { kind: "read", result });
    } catch (error) {
      if (!(error instanceof KvError)) throw error;
      this.#run.settle(key, { kind: "failed", error });
    }
  }
}

function hasReplyOf(node: NodeId, replies: readonly ReadReply[]): boolean {
  return replies.some((reply) => reply.node === node);
}

function disagree(found: readonly Found[]): boolean {
  return (
    new Set(found.map((each) => ("digest" in each ? each.digest : digestOf(each.record)))).size > 1
  );
}

/**
 * The read quorum of the keys that share their replicas. It is met when R replicas have responded, whatever they said
 * about each key. If it waited for every key's own quorum, one refused key would delay all others.
 */
class SubgroupRead implements SubgroupQuorum<RecordKey, Found> {
  readonly keys: Keys;
  readonly items: readonly RecordKey[];
  readonly replicas: readonly NodeId[];
  /** How many replicas are queried at the start, which is also the size of the quorum. */
  readonly first: number;
  readonly tally: Tally;
  readonly messages: { readonly node: NodeId; readonly response: GroupResponse<Found> }[] = [];

  constructor(keys: Keys, replicas: readonly NodeId[], r: number) {
    this.keys = keys;
    this.items = keys.map(({ target }) => target.key);
    this.replicas = replicas;
    this.first = withExtra(r, keys[0].target);
    this.tally = new Tally({ replicas, needed: this.first });
  }

  add(node: NodeId, response: GroupResponse<Found>): void {
    this.tally.add(node, response.kind);
    this.messages.push({ node, response });
  }

  verdict(): Verdict {
    return this.tally.verdict();
  }
}
