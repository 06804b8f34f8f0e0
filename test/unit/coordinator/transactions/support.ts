import { DEFAULT_BUCKET } from "../../../../src/core/buckets/bucket.ts";
import { utf8 } from "../../../../src/core/encoding/bytes.ts";
import { parseKey } from "../../../../src/core/ids.ts";
import { decodeRequest, type PeerRequest } from "../../../../src/core/messages/request.ts";
import type { SequencerRequest } from "../../../../src/core/messages/sequencer.ts";
import type { Step } from "../../../../src/core/messages/transaction-step.ts";
import type {
  KeyAddress,
  TransactionOperation,
  TransactionRequest,
  TransactionResult,
} from "../../../../src/ports/operations.ts";
import {
  LATENCY_MS,
  valueOf,
  VirtualCluster,
  type VirtualClusterOptions,
} from "../../../support/virtual/virtual-cluster.ts";
import type { VirtualNode } from "../../../support/virtual/virtual-node.ts";

export const ABSENT = { ifNoneMatch: ["*"] };

export function openStrong(options: VirtualClusterOptions = {}): Promise<VirtualCluster> {
  return VirtualCluster.open({ ...options, bucket: { mode: "strong", ...options.bucket } });
}

export function at(key: string): KeyAddress {
  return { bucket: DEFAULT_BUCKET, key: parseKey(utf8(key)) };
}

export function put(key: string, text: string, ttlSeconds?: number): TransactionOperation {
  const content = { value: utf8(text), contentType: undefined, contentEncoding: undefined };
  return { ...at(key), write: { kind: "put", content, ttlSeconds } };
}

export function remove(key: string): TransactionOperation {
  return { ...at(key), write: { kind: "delete" } };
}

export function add(key: string, delta: number, min?: number): TransactionOperation {
  return { ...at(key), write: { kind: "increment", delta, min } };
}

export function transact(
  node: VirtualNode,
  operations: readonly TransactionOperation[],
  request: Partial<TransactionRequest> = {},
): Promise<TransactionResult> {
  const defaults = { attempt: 1, timeoutMs: undefined, writeId: undefined };
  return node.operations.transact({ ...defaults, operations, ...request });
}

export async function readAll(
  node: VirtualNode,
  keys: readonly string[],
): Promise<readonly (string | undefined)[]> {
  const results = await node.operations.readAtomically({
    keys: keys.map(at),
    timeoutMs: undefined,
  });
  return results.map(valueOf);
}

export function forwardsIn(request: PeerRequest): readonly SequencerRequest[] {
  if (request.kind === "forward-many") return request.requests;
  return request.kind === "forward" ? [request.forward] : [];
}

/** Drops the steps of this kind that the node forwards. A coordinator-only node forwards all of its steps. */
export function dropSteps(cluster: VirtualCluster, from: VirtualNode, kind: Step["kind"]): void {
  cluster.deliveryPolicy = (message) => {
    if (message.leg !== "request" || message.from !== from.id) return [LATENCY_MS];
    const { request } = decodeRequest(message.payload);
    return forwardsIn(request).some(({ step }) => step?.kind === kind) ? [] : [LATENCY_MS];
  };
}

/** The keys for which some replica stores an intent. */
export function lockedKeys(cluster: VirtualCluster, keys: readonly string[]): readonly string[] {
  return keys.filter((key) => cluster.nodes.some((node) => node.register(key)?.intents[0]));
}
