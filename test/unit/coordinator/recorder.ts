import { latin1Text } from "../../../src/core/encoding/bytes.ts";
import { decodeRequest, specOf, type PeerRequest } from "../../../src/core/messages/request.ts";
import type { SequencerRequest } from "../../../src/core/messages/sequencer.ts";
import { keyOfRecordKey, type RecordKey } from "../../../src/core/record-key.ts";
import type { Message } from "../../../src/simulation/adapters/in-process-network.ts";
import { LATENCY_MS, type VirtualCluster } from "../../support/virtual/virtual-cluster.ts";

/** Long enough for what an operation leaves running, such as the removal of a commit record. */
const AFTERMATH_MS = 20;

/**
 * Writes down the requests about keys that the nodes of a cluster send to each other, and the parts of streamed
 * responses. A line is one message. Only the first line of each event has a time: a node sends the messages of one event
 * in one write per connection.
 */
export class Recorder {
  text = "";
  readonly #cluster: VirtualCluster;

  constructor(cluster: VirtualCluster) {
    this.#cluster = cluster;
  }

  /** @param start starts an operation, and resolves with a summary of its result */
  async record(title: string, start: () => Promise<unknown>): Promise<void> {
    const { time, deliveryPolicy } = this.#cluster;
    const begunAt = time.now();
    let isNewEvent = true;
    const note = (line: string): void => {
      const at = isNewEvent ? `${Number((time.now() - begunAt).toFixed(1))} ms` : "";
      this.text += `${at.padStart(7)}  ${line}\n`;
      isNewEvent = false;
    };
    this.#cluster.deliveryPolicy = (message) => {
      const line = describeMessage(message);
      if (line !== undefined) note(`${message.from} → ${message.to}  ${line}`);
      return [LATENCY_MS];
    };
    this.text += `${this.text === "" ? "" : "\n"}# ${title}\n`;
    let isOver = false;
    const running = start().then((result) => note(`result: ${JSON.stringify(result)}`));
    const end = (): void => void time.after(AFTERMATH_MS, () => (isOver = true));
    running.then(end, end);
    await time.runUntil(() => {
      isNewEvent = true;
      return isOver;
    });
    this.#cluster.deliveryPolicy = deliveryPolicy;
    await running;
  }
}

function describeMessage({ leg, payload, request: encoded }: Message): string | undefined {
  if (leg !== "request" && leg !== "response") return undefined;
  const { request } = decodeRequest(encoded);
  const items = itemsOf(request);
  if (items === undefined) return undefined;
  if (leg === "request") return `${request.kind} ${items.join(" ")}`;
  if (request.kind !== "forward-streamed") return undefined;
  const part = specOf(request).response.decode(payload, request);
  return `response ${part.kind === "ok" ? part.value.map(({ at }) => items[at]).join(" ") : part.reason}`;
}

/** @returns undefined for background traffic */
function itemsOf(request: PeerRequest): readonly string[] | undefined {
  if ("key" in request) return [nameOf(request.key)];
  if ("keys" in request) return request.keys.map(nameOf);
  if ("queries" in request) return request.queries.map(({ key }) => nameOf(key));
  if ("writes" in request) return request.writes.map(({ key }) => nameOf(key));
  if ("forward" in request) return [describeForward(request.forward)];
  if (request.kind === "vote-many")
    return request.requests.map(({ key, kind }) => `${kind}:${nameOf(key)}`);
  return "requests" in request ? request.requests.map(describeForward) : undefined;
}

function describeForward({ action, key, step }: SequencerRequest): string {
  return `${step?.kind ?? action}:${nameOf(key)}`;
}

function nameOf(key: RecordKey): string {
  return latin1Text(keyOfRecordKey(key));
}
