import type { NodeId } from "../../core/ids.ts";
import type { DigestResponse, ReadResponse } from "../../core/messages/response.ts";
import { Tally } from "../../core/quorum/tally.ts";
import { responseAt } from "../../core/response.ts";
import type { GroupResponse, ReplicaResponse } from "../../core/response.ts";
import type { ProtocolModules } from "../protocol.ts";
import { PROTOCOLS } from "../protocols.ts";
import { checkEnd } from "../rounds/quorum-read.ts";
import { queryOrder, Round } from "../rounds/round.ts";
import type { GroupRun } from "./group-run.ts";
import type { Group, ReadItem } from "./plan.ts";

type Found = ReadResponse | DigestResponse;

/**
 * Reads the keys in one round: records from one replica and digests from R − 1 others. The round counts messages, so
 * that a key that some replica refuses does not delay the rest. Keys that it does not decide are read by themselves.
 *
 * @throws KvError `read-unavailable`, `read-timeout`, for all keys
 */
export async function readGroup(
  { first, keys, quorumSize: r }: Group<ReadItem>,
  run: GroupRun,
  modules: ProtocolModules,
): Promise<void> {
  const { deadline } = run;
  const { extra, preferenceList, properties } = first.target;
  const needed = r + extra;
  const replicas = queryOrder(modules.replicas, preferenceList);
  const recordKeys = keys.map(({ target }) => target.key);
  const tally = new Tally({ replicas, needed });
  const messages: { readonly node: NodeId; readonly response: GroupResponse<Found> }[] = [];
  let queried = 0;
  const round = new Round<readonly ReplicaResponse<Found>[]>(
    {
      name: "read",
      replicas,
      first: needed,
      quorum: {
        add(node, response) {
          tally.add(node, response.kind);
          messages.push({ node, response });
        },
        verdict: () => tally.verdict(),
      },
      deadline,
      send: (replica, onResponse, span) => {
        queried += 1;
        if (queried > 1 && queried <= needed) {
          replica.digestMany(recordKeys, deadline.at, onResponse, span);
        } else replica.readMany(recordKeys, deadline.at, onResponse, span);
      },
    },
    modules,
  );
  checkEnd(await round.run(), { plan: { r, extra }, quorum: { acked: tally.yes }, round });
  const protocol = PROTOCOLS[properties.mode];
  keys.forEach((key, at) => {
    const responses = messages.map(({ node, response }) => ({
      node,
      response: responseAt(response, at),
    }));
    const operation = { request: key.item, target: key.target, r, deadline };
    const result = protocol.readFrom(operation, responses, modules);
    if (result !== undefined) return run.settle(key, { kind: "read", result });
    const isSmall = responses.some(
      ({ response }) => response.kind === "ok" && "record" in response.value,
    );
    run.drop(key, isSmall ? "small" : "unknown");
  });
}
