import type { Mode } from "../../../core/buckets/bucket.ts";
import type { HlcTimestamp } from "../../../core/hlc.ts";
import type { ClusterConfig } from "../../../core/layout/cluster-config.ts";
import { keyWatermark } from "../../../core/mirror/mirror.ts";
import type { SequencerResponse } from "../../../core/messages/sequencer.ts";
import type { OnGroupResponse, OnResponse, ReplicaResponse } from "../../../core/response.ts";
import type { PeerHandler } from "../../../ports/peer-handler.ts";
import type { Sequencer } from "../../../ports/sequencer.ts";
import type { FutureTimestamps } from "../membership/future-timestamps.ts";
import { decodableBy, type Call, type RequestHandlers } from "./peer-server.ts";
import { inParts } from "./streamed-response.ts";

interface ReplicaHandlersModules {
  readonly clusterConfig: () => ClusterConfig;
  /** Reports client writes whose timestamp is far ahead of this node's clock. They are stored all the same. */
  readonly futureTimestamps: FutureTimestamps;
  /** No replica has garbage-collected anything with a timestamp above this. */
  readonly highestWatermark: (mode: Mode) => HlcTimestamp;
  readonly replica: PeerHandler;
  /** Orders and runs the writes of `siblings` and `strong` keys that coordinators forward to this member. */
  readonly sequencer: Sequencer;
}

/**
 * The handlers of the peer requests that concern keys. Each passes its request to this member's replica or sequencer, so
 * it is the counterpart of one method of `RemoteReplica` on the sending node.
 */
export function replicaHandlers({
  clusterConfig,
  futureTimestamps,
  highestWatermark,
  replica,
  sequencer,
}: ReplicaHandlersModules) {
  return {
    read: ({ key }, { deadline, respond, span }) => replica.read(key, deadline, respond, span),
    digest: ({ key }, { deadline, respond, span }) => replica.digest(key, deadline, respond, span),
    timestamp: (query, { deadline, respond, span }) =>
      replica.queryTimestamp(query, deadline, respond, span),
    write: ({ key, record, durability }, { deadline, respond, span }) => {
      futureTimestamps.note([{ key, record }]);
      // No object spread here: on Node 20, a spread followed by a property takes 1.5 µs.
      replica.write({ key, record, durability, purpose: "client" }, deadline, respond, span);
    },
    repair: ({ key, record }, { deadline, respond, sender, span }) => {
      // Tombstone GC does not wait for coordinator-only nodes. Since such a node read this value, the value may have been
      // deleted and its tombstone collected, so a repair at or below the watermark could resurrect it. The replica
      // accepts the repair only if it is newer than `above`.
      const above =
        sender?.role === "coordinator"
          ? keyWatermark(clusterConfig(), key, highestWatermark(record.mode))
          : undefined;
      replica.write(
        { key, record, durability: "sync", purpose: "repair", above },
        deadline,
        respond,
        span,
      );
    },
    promise: (request, { deadline, respond, span }) =>
      replica.promise(request, deadline, respond, span),
    accept: (request, { deadline, respond, span }) => {
      futureTimestamps.note([request]);
      replica.accept(request, deadline, respond, span);
    },
    forward: ({ forward }, { deadline, respond, span }) =>
      sequencer.sequence(forward, deadline, forward.usesJson ? withJson(respond) : respond, span),
    // Waits in the queue of a key that is used as a lock.
    turn: ({ turn }, { deadline, respond }) => sequencer.turn(turn, deadline, respond),
    list: ({ list }, { deadline, respond }) => replica.list(list, deadline, respond),
    log: ({ log }, { deadline, respond }) => replica.log(log, deadline, respond),
    "read-many": ({ keys }, call) =>
      replica.readMany(keys, call.deadline, groupResponder(call), call.span),
    "digest-many": ({ keys }, call) =>
      replica.digestMany(keys, call.deadline, groupResponder(call), call.span),
    "timestamp-many": ({ queries }, call) =>
      replica.queryTimestamps(queries, call.deadline, groupResponder(call), call.span),
    "write-many": (group, call) => {
      // Mirrored writes have the timestamps of another cluster, which say nothing about this cluster's clocks.
      if (group.isMirrored !== true) futureTimestamps.note(group.writes);
      replica.writeMany(group, call.deadline, groupResponder(call), call.span);
    },
    "vote-many": ({ requests }, call) => {
      futureTimestamps.note(requests);
      replica.voteMany(requests, call.deadline, groupResponder(call), call.span);
    },
    "forward-many": ({ requests }, call) =>
      sequencer.sequenceMany(requests, call.deadline, groupResponder(call), call.span),
    "forward-streamed": ({ requests }, { deadline, respond }) =>
      sequencer.sequenceStreamed(requests, deadline, inParts(respond)),
  } satisfies Partial<RequestHandlers>;
}

/**
 * Responds to a request for several keys. A sender on an older release may not know the reason for a refusal, so
 * `decodableBy` substitutes one that it can decode. `PeerServer` does that only for the response as a whole, so this
 * does it for each key.
 */
function groupResponder<T>({
  respond,
  sender,
}: Call<readonly ReplicaResponse<T>[]>): OnGroupResponse<T> {
  return (group) => {
    if (group.kind !== "ok" || !group.value.some(isRefused)) return respond(group);
    respond({ kind: "ok", value: group.value.map((one) => decodableBy(sender, one)) });
  };
}

/** The sender of a step in JSON reads only that. */
function withJson(respond: OnResponse<SequencerResponse>): OnResponse<SequencerResponse> {
  return (response) => {
    if (response.kind !== "ok" || response.value.kind !== "step") return respond(response);
    respond({ kind: "ok", value: { ...response.value, usesJson: true } });
  };
}

function isRefused({ kind }: ReplicaResponse<unknown>): boolean {
  return kind === "refused";
}
