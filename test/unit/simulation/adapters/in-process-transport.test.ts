// The simulator's network. A `DeliveryPolicy` returns the delay of each copy of a message, so [] drops it and two delays
// duplicate it. A message's `leg` says whether it is the request or the response.
// Stopping a node's clock halts it silently, like a power loss. `network.leave` resets its
// connections.
import { describe, expect, test } from "vitest";
import { utf8, utf8Text } from "../../../../src/core/encoding/bytes.ts";
import { parsePeers } from "../../../../src/core/config/config.ts";
import { parseNodeId, type NodeId } from "../../../../src/core/ids.ts";
import { Layout } from "../../../../src/core/layout/layout.ts";
import type { Reply, RequestHandler, Transport } from "../../../../src/ports/transport.ts";
import {
  InProcessNetwork,
  IS_LOST,
  type DeliveryPolicy,
} from "../../../../src/simulation/adapters/in-process-network.ts";
import { InProcessTransport } from "../../../../src/simulation/adapters/in-process-transport.ts";
import { RecordingTelemetry } from "../../../../src/simulation/adapters/recording-telemetry.ts";
import {
  VirtualTime,
  type VirtualClock,
} from "../../../../src/simulation/adapters/virtual-clock.ts";
import { drain } from "../../../support/virtual/virtual-cluster.ts";

const N1 = parseNodeId("n1");
const N2 = parseNodeId("n2");
const OPTIONS = { peerInFlightMax: 10, peerSilenceMs: 1_000, peerReconnectDelayMs: 50 };

/** n1 sends requests and n2 echoes them. Each message takes 5 ms by default. */
class TwoNodes {
  readonly time = new VirtualTime({ drain });
  readonly network: InProcessNetwork;
  readonly telemetry = new RecordingTelemetry();
  readonly handled: string[] = [];
  n1!: Transport;
  n2!: Transport;
  /** The node that rejects its peer's connections. */
  rejectingNode: NodeId | undefined;
  n1Clock!: VirtualClock;
  n2Clock!: VirtualClock;

  constructor(deliveryPolicy: DeliveryPolicy = () => [5]) {
    this.network = new InProcessNetwork({ deliveryPolicy });
  }

  static async open(deliveryPolicy?: DeliveryPolicy): Promise<TwoNodes> {
    const nodes = new TwoNodes(deliveryPolicy);
    nodes.startN1();
    nodes.n2 = nodes.startN2();
    await nodes.connected();
    return nodes;
  }

  startN1(): void {
    this.n1Clock = this.time.clock();
    this.n1 = this.#start(N1, this.n1Clock, () => {});
  }

  startN2(handler: RequestHandler = this.echo): Transport {
    this.n2Clock = this.time.clock();
    return this.#start(N2, this.n2Clock, handler);
  }

  readonly echo: RequestHandler = (payload, respond) => {
    this.handled.push(utf8Text(payload) ?? "");
    respond((writer) => writer.bytes(payload));
  };

  connected(): Promise<void> {
    return this.time.runUntil(() => this.n1.peerState(N2).kind === "connected");
  }

  request(text: string, deadlineMs = 10_000): Reply[] {
    const replies: Reply[] = [];
    this.n1.send(N2, {
      deadline: this.time.now() + deadlineMs,
      encode: (writer) => writer.bytes(utf8(text)),
      onReply: (reply) => replies.push(reply),
    });
    return replies;
  }

  #start(node: NodeId, clock: VirtualClock, handler: RequestHandler): Transport {
    const { network, telemetry } = this;
    const layout = (): Layout => LAYOUT;
    const transport = new InProcessTransport(node, OPTIONS, { network, clock, telemetry });
    void transport.open({
      handler,
      layout,
      nodeInfo: () => ({ release: `${node}.0.0`, since: 0, identity: undefined }),
      refusalOfPeer: (_peer, handshake) =>
        node === this.rejectingNode ? `no connection to ${handshake?.release}` : undefined,
    });
    return transport;
  }
}

const LAYOUT = new Layout({ number: 1, members: parsePeers("n1=n1:1,n2=n2:1") });
const CONNECTION_LOST: readonly Reply[] = [{ kind: "unknown", reason: "connection-lost" }];
const TIMED_OUT: readonly Reply[] = [{ kind: "unknown", reason: "deadline" }];

function payloads(replies: readonly Reply[]): readonly (string | undefined)[] {
  return replies.map((reply) => (reply.kind === "payload" ? utf8Text(reply.payload) : undefined));
}

describe("simulated network delays", () => {
  test("the delay applies to both the request and the response", async () => {
    const nodes = await TwoNodes.open();
    const startedAt = nodes.time.now();
    const replies = nodes.request("hello");
    await nodes.time.runUntil(() => replies.length > 0);
    expect(nodes.time.now() - startedAt).toBe(10);
  });

  test("setDeliveryPolicy() overrides the delay in one direction until it is cleared", async () => {
    const nodes = await TwoNodes.open();
    nodes.network.setDeliveryPolicy(N2, N1, () => [100]);
    const startedAt = nodes.time.now();
    const replies = nodes.request("hello");
    await nodes.time.runUntil(() => replies.length > 0);
    expect(nodes.time.now() - startedAt).toBe(105);
    nodes.network.setDeliveryPolicy(N2, N1, undefined);
    const again = nodes.request("hello");
    await nodes.time.runUntil(() => again.length > 0);
    expect(nodes.time.now() - startedAt).toBe(115);
  });

  test("messages with different delays are reordered", async () => {
    const nodes = await TwoNodes.open();
    const delays = [30, 20, 10];
    nodes.network.deliveryPolicy = ({ leg }) => [leg === "request" ? (delays.shift() ?? 0) : 0];
    for (const text of ["a", "b", "c"]) nodes.request(text);
    await nodes.time.runUntil(() => nodes.handled.length === 3);
    expect(nodes.handled).toEqual(["c", "b", "a"]);
  });

  test("the delivery policy sees each message's sender, receiver and payload, and whether it is a request", async () => {
    const nodes = await TwoNodes.open();
    const observed: string[] = [];
    nodes.network.deliveryPolicy = ({ from, to, leg, payload }) => {
      observed.push(`${from}>${to} ${leg} ${utf8Text(payload)}`);
      return [1];
    };
    const replies = nodes.request("hello");
    await nodes.time.runUntil(() => replies.length > 0);
    expect(observed).toEqual(["n1>n2 request hello", "n2>n1 response hello"]);
  });
});

describe("lost and duplicated messages", () => {
  test("a dropped request is never handled, and ends as unknown at its deadline", async () => {
    const nodes = await TwoNodes.open();
    nodes.network.setDeliveryPolicy(N1, N2, IS_LOST);
    const replies = nodes.request("hello", 300);
    await nodes.time.runUntil(() => replies.length > 0);
    expect(replies).toEqual(TIMED_OUT);
    expect(nodes.handled).toEqual([]);
    expect(nodes.n1.peerState(N2).kind).toBe("connected");
  });

  test("a request whose response is dropped is handled, but ends as unknown", async () => {
    const nodes = await TwoNodes.open();
    nodes.network.deliveryPolicy = ({ leg }) => (leg === "response" ? [] : [5]);
    const replies = nodes.request("hello", 300);
    await nodes.time.runUntil(() => replies.length > 0);
    expect(replies).toEqual(TIMED_OUT);
    expect(nodes.handled).toEqual(["hello"]);
  });

  test("a duplicated request is handled twice, but the sender gets one reply", async () => {
    const nodes = await TwoNodes.open();
    nodes.network.deliveryPolicy = ({ leg }) => (leg === "request" ? [1, 40] : [1, 1]);
    const replies = nodes.request("hello");
    await nodes.time.advance(100);
    expect(nodes.handled).toEqual(["hello", "hello"]);
    expect(payloads(replies)).toEqual(["hello"]);
  });

  test("a silent connection is closed, and is re-established when messages get through again", async () => {
    const nodes = await TwoNodes.open();
    nodes.network.setDeliveryPolicy(N1, N2, IS_LOST);
    const replies = nodes.request("hello");
    await nodes.time.runUntil(() => replies.length > 0);
    expect(replies).toEqual(CONNECTION_LOST);
    expect(nodes.n1.peerState(N2)).toEqual({
      kind: "unreachable",
      hasEnded: false,
      reason: "silent for 1000 ms with requests unanswered",
    });
    await nodes.time.advance(500);
    expect(nodes.n1.peerState(N2).kind).toBe("unreachable");
    expect(nodes.request("hello")).toEqual([{ kind: "not-sent" }]);
    nodes.network.setDeliveryPolicy(N1, N2, undefined);
    await nodes.connected();
    expect(nodes.telemetry.count("peerConnections", N2, "lost")).toBe(1);
  });
});

describe("network partitions", () => {
  test("a cut link fails pending requests immediately, and new ones as not-sent until it is healed", async () => {
    const nodes = await TwoNodes.open();
    const replies = nodes.request("hello");
    nodes.network.cut(N1, N2);
    expect(replies).toEqual(CONNECTION_LOST);
    expect(nodes.request("again")).toEqual([{ kind: "not-sent" }]);
    await nodes.time.advance(1_000);
    expect(nodes.handled).toEqual([]);
    expect(nodes.n1.peerState(N2)).toEqual({
      kind: "unreachable",
      hasEnded: false,
      reason: "the connection was reset",
    });
    nodes.network.heal(N1, N2);
    await nodes.connected();
    const after = nodes.request("after");
    await nodes.time.runUntil(() => after.length > 0);
    expect(payloads(after)).toEqual(["after"]);
  });

  test("cutting one direction leaves the opposite connection up", async () => {
    const nodes = new TwoNodes();
    nodes.startN1();
    const n2 = nodes.startN2();
    const bothUp = () =>
      nodes.n1.peerState(N2).kind === "connected" && n2.peerState(N1).kind === "connected";
    await nodes.time.runUntil(bothUp);
    nodes.network.cut(N1, N2);
    await nodes.time.advance(100);
    expect(nodes.n1.peerState(N2).kind).toBe("unreachable");
    expect(n2.peerState(N1).kind).toBe("connected");
  });

  test("a request in flight can still arrive after a brief network partition", async () => {
    const nodes = await TwoNodes.open(({ leg }) => [leg === "request" ? 200 : 1]);
    const replies = nodes.request("late");
    nodes.network.cut(N1, N2);
    nodes.network.heal(N1, N2);
    await nodes.time.advance(300);
    expect(nodes.handled).toEqual(["late"]);
    expect(replies).toEqual(CONNECTION_LOST);
  });
});

describe("crashes, restarts and pauses", () => {
  test("killing a node resets its connections, and earlier requests do not reach it after a restart", async () => {
    const nodes = await TwoNodes.open(({ leg }) => [leg === "request" ? 200 : 1]);
    const replies = nodes.request("before the restart");
    nodes.network.leave(N2);
    nodes.n2Clock.stop();
    expect(replies).toEqual(CONNECTION_LOST);
    nodes.n2 = nodes.startN2();
    await nodes.connected();
    await nodes.time.advance(500);
    expect(nodes.handled).toEqual([]);
  });

  test("a power loss causes a timeout rather than a connection reset", async () => {
    const nodes = await TwoNodes.open();
    const replies = nodes.request("hello");
    nodes.n2Clock.stop();
    // Just under `peerSilenceMs`, after which a silent connection is closed.
    await nodes.time.advance(900);
    expect(replies).toEqual([]);
    expect(nodes.n1.peerState(N2).kind).toBe("connected");
    await nodes.time.advance(600);
    expect(replies).toEqual(CONNECTION_LOST);
    nodes.network.leave(N2);
    nodes.n2 = nodes.startN2();
    await nodes.connected();
    expect(nodes.handled).toEqual([]);
  });

  test("a response that is in flight when the requester restarts is not matched to a new request", async () => {
    const nodes = await TwoNodes.open(({ leg }) => [leg === "response" ? 100 : 1]);
    const beforeRestart = nodes.request("dead");
    await nodes.time.runUntil(() => nodes.handled.length === 1);
    nodes.network.leave(N1);
    nodes.n1Clock.stop();
    nodes.startN1();
    await nodes.connected();
    const afterRestart = nodes.request("alive");
    await nodes.time.advance(500);
    expect(beforeRestart).toEqual([]);
    expect(payloads(afterRestart)).toEqual(["alive"]);
  });

  test("a response that is sent after the requester has restarted is dropped", async () => {
    const nodes = new TwoNodes();
    nodes.startN1();
    const pendingResponses: (() => void)[] = [];
    nodes.startN2((payload, respond) => {
      pendingResponses.push(() => respond((writer) => writer.bytes(payload)));
    });
    await nodes.connected();
    const beforeRestart = nodes.request("dead");
    await nodes.time.runUntil(() => pendingResponses.length === 1);
    nodes.network.leave(N1);
    nodes.n1Clock.stop();
    nodes.startN1();
    await nodes.connected();
    const afterRestart = nodes.request("alive");
    pendingResponses[0]?.();
    await nodes.time.advance(100);
    expect([beforeRestart, afterRestart]).toEqual([[], []]);
    pendingResponses[1]?.();
    await nodes.time.advance(100);
    expect([beforeRestart, payloads(afterRestart)]).toEqual([[], ["alive"]]);
  });

  test("a briefly paused node keeps its connections, and responds when it resumes", async () => {
    const nodes = await TwoNodes.open();
    nodes.n2Clock.pause();
    const replies = nodes.request("hello");
    await nodes.time.advance(500);
    expect(replies).toEqual([]);
    nodes.n2Clock.resume();
    await nodes.time.runUntil(() => replies.length > 0);
    expect(payloads(replies)).toEqual(["hello"]);
  });

  test("a node does not count its own pause as silence from its peers", async () => {
    const nodes = await TwoNodes.open();
    const replies = nodes.request("hello", 60_000);
    nodes.n1Clock.pause();
    await nodes.time.advance(5_000);
    nodes.n1Clock.resume();
    await nodes.time.runUntil(() => replies.length > 0);
    expect(payloads(replies)).toEqual(["hello"]);
    expect(nodes.n1.peerState(N2).kind).toBe("connected");
  });
});

test.each([N1, N2])(
  "when %s rejects its peer, both sides disconnect and report the reason",
  async (rejectingNode) => {
    const nodes = await TwoNodes.open();
    const { n2 } = nodes;
    nodes.rejectingNode = rejectingNode;
    // `reach` sets the peer list, which makes the node check its connections again.
    (rejectingNode === N1 ? nodes.n1 : n2).reach(LAYOUT.members);
    // The fixture's reason quotes the peer's release, which it sets to "<node id>.0.0".
    const refused = rejectingNode === N1 ? "no connection to n2.0.0" : "no connection to n1.0.0";
    await nodes.time.runUntil(() =>
      [nodes.n1.peerState(N2), n2.peerState(N1)].every(
        (state) => state.kind === "unreachable" && state.reason === refused,
      ),
    );
    expect(nodes.n1.nodeInfoOf(N2)).toBeUndefined();
  },
);
