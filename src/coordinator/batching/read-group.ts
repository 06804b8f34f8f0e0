import type { NodeId } from "../../core/ids.ts";
import type { DigestResponse, ReadResponse } from "../../core/messages/response.ts";
import { Tally, type Verdict } from "../../core/quorum/tally.ts";
import type { RecordKey } from "../../core/record-key.ts";
import { responseAt, type GroupResponse } from "../../core/response.ts";
import type { ProtocolModules } from "../protocol.ts";
import { PROTOCOLS } from "../protocols.ts";
import { readFailure } from "../rounds/quorum-read.ts";
import { cachedCosts, queryOrder } from "../rounds/round.ts";
import { GroupRound, type EndedSubgroup, type SubgroupQuorum } from "../rounds/group-round.ts";
import { readDistinct } from "./distinct-keys.ts";
import type { GroupRun, Group, ReadItem, Subgroup } from "./plan.ts";

type Found = ReadResponse | DigestResponse;

/**
 * Reads a group of a batch's keys in one round, with one message per node: each key's record from one replica, and its
 * digest from R − 1 others. A key whose responses differ, or whose value is too large for a group's response, is then
 * read as a single operation.
 *
 * A group is the keys that share their bucket and quorum settings. A subgroup is those of them that also have the same
 * replicas, and so can share one quorum.
 */
export function readGroup(
  { first, subgroups, quorumSize: r }: Group<ReadItem>,
  run: GroupRun,
  modules: ProtocolModules,
): Promise<void> {
  const { deadline } = run;
  const protocol = PROTOCOLS[first.target.properties.mode];
  // Each subgroup queries its replicas in the order of these costs, the cheapest first.
  const costs = cachedCosts(modules.replicas);
  const quorums = [...subgroups.values()].map(
    (keys) => new SubgroupRead(keys, queryOrder(costs, keys[0].target.preferenceList), r),
  );

  function settle({
    quorum: { keys, messages, tally },
    end,
    selector,
  }: EndedSubgroup<SubgroupRead>): void {
    // The subgroup has not reached its quorum, so all of its keys fail.
    if (end !== "met") {
      const error = readFailure(end, { needed: tally.needed, acked: tally.succeeded }, selector);
      for (const key of keys) run.settle(key, { kind: "failed", error });
      return;
    }
    keys.forEach((key, at) => {
      const responses = messages.map(({ node, response }) => ({
        node,
        response: responseAt(response, at),
      }));
      const operation = { request: key.item, target: key.target, r, deadline };
      const result = protocol.readFrom(operation, responses, modules);
      if (result !== undefined) return run.settle(key, { kind: "read", result });
      // A replica sends a digest in place of a large record, so any record in a response proves that it is small.
      const isSmall = responses.some(
        ({ response }) => response.kind === "ok" && "record" in response.value,
      );
      run.runAsSingle(key, isSmall ? "small" : "unknown");
    });
  }

  return new GroupRound<RecordKey, Found, SubgroupRead>(
    {
      name: "read",
      quorums,
      deadline,
      send: (replica, keys, onResponse, span) =>
        readDistinct(keys, onResponse, (distinct, respond) =>
          replica.readMany(distinct, deadline.at, respond, span),
        ),
      sendDigest: (replica, keys, onResponse, span) =>
        readDistinct(keys, onResponse, (distinct, respond) =>
          replica.digestMany(distinct, deadline.at, respond, span),
        ),
      onEnded: (ended) => ended.forEach(settle),
    },
    modules,
  ).run();
}

/**
 * The read quorum of the keys that share their replicas. It is met when R replicas have responded, whatever they said
 * about each key. If it waited for every key's own quorum, one refused key would delay all others.
 */
class SubgroupRead implements SubgroupQuorum<RecordKey, Found> {
  readonly keys: Subgroup<ReadItem>;
  readonly items: readonly RecordKey[];
  readonly replicas: readonly NodeId[];
  /** How many replicas are queried at the start, which is also the size of the quorum. */
  readonly first: number;
  readonly tally: Tally;
  readonly messages: { readonly node: NodeId; readonly response: GroupResponse<Found> }[] = [];

  constructor(keys: Subgroup<ReadItem>, replicas: readonly NodeId[], r: number) {
    this.keys = keys;
    this.items = keys.map(({ target }) => target.key);
    this.replicas = replicas;
    // While a partition moves, it has `extra` replicas beyond N, and every quorum grows by as many.
    this.first = r + keys[0].target.extra;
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
