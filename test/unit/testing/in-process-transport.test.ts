// The simulator's network. A `DeliveryPolicy` returns the delay of each copy of a message, so [] drops it and two delays
// duplicate it. A message's `leg` says whether it is the request or the response.
import { describe, expect, test } from "vitest";
import { utf8, utf8Text } from "../../../src/core/encoding/bytes.ts";
import { parsePeers } from "../../../src/core/config/config.ts";
import { parseNodeId } from "../../../src/core/ids.ts";
import type { NodeId } from "../../../src/core/ids.ts";
import { Layout } from "../../../src/core/layout/layout.ts";
import type { Reply, RequestHandler, Transport } from "../../../src/ports/transport.ts";
import { InProcessNetwork, IS_LOST } from "../../../src/testing/in-process-network.ts";
import type { DeliveryPolicy } from "../../../src/testing/in-process-network.ts";
import { InProcessTransport } from "../../../src/testing/in-process-transport.ts";
import { RecordingTelemetry } from "../../../src/testing/recording-telemetry.ts";
import { VirtualTime } from "../../../src/testing/virtual-clock.ts";
import type { VirtualClock } from "../../../src/testing/virtual-clock.ts";
import { drain } from "../../support/virtual/virtual-cluster.ts";

const ONE = parseNodeId("n1");
const TWO = parseNodeId("n2");
const OPTIONS = { peerInFlightMax: 10, peerSilenceMs: 1_000, peerReconnectDelayMs: 50 };

/** n1 sends requests and n2 echoes them. Each message takes 5 ms by default. */
class World {
  readonly time = new VirtualTime({ drain });
  readonly network: InProcessNetwork;
  readonly telemetry = new RecordingTelemetry();
  readonly seen: string[] = [];
  one!: Transport;
  two!: Transport;
  /** The node that rejects its peer's connections. */
  refuser: NodeId | undefined;
  oneClock!: VirtualClock;
  twoClock!: VirtualClock;

  constructor(deliveryPolicy: DeliveryPolicy = () => [5]) {
    this.network = new InProcessNetwork({ deliveryPolicy });
  }

  static async open(deliveryPolicy?: DeliveryPolicy): Promise<World> {
    const world = new World(deliveryPolicy);
    world.startOne();
    world.two = world.startTwo();
    await world.connected();
    return world;
  }

  startOne(): void {
    this.oneClock = this.time.clock();
    this.one = this.#start(ONE, this.oneClock, () => {});
  }

  startTwo(handler: RequestHandler = this.echo): Transport {
    this.twoClock = this.time.clock();
    return this.#start(TWO, this.twoClock, handler);
  }

  readonly echo: RequestHandler = (payload, respond) => {
    this.seen.push(utf8Text(payload) ?? "");
    respond((writer) => writer.bytes(payload));
  };

  connected(): Promise<void> {
    return this.time.runUntil(() => this.one.peerState(TWO).kind === "connected");
  }

  request(text: string, deadlineMs = 10_000): Reply[] {
    const replies: Reply[] = [];
    this.one.send(TWO, {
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
      nodeInfo: () => ({ release: `${node}.0.0`, features: [], since: 0, identity: undefined }),
      refusalOfPeer: (_peer, handshake) =>
        node === this.refuser ? `no connection to ${handshake?.release}` : undefined,
    });
    return transport;
  }
}

const LAYOUT = new Layout({ number: 1, members: parsePeers("n1=n1:1,n2=n2:1") });
const LOST: readonly Reply[] = [{ kind: "unknown", reason: "connection-lost" }];
const LATE: readonly Reply[] = [{ kind: "unknown", reason: "deadline" }];

function payloads(replies: readonly Reply[]): readonly (string | undefined)[] {
  return replies.map((reply) => (reply.kind === "payload" ? utf8Text(reply.payload) : undefined));
}

describe("delays", () => {
  test("the delay applies to both the request and the response", async () => {
    const world = await World.open();
    const startedAt = world.time.now();
    const replies = world.request("hello");
    await world.time.runUntil(() => replies.length > 0);
    expect(world.time.now() - startedAt).toBe(10);
  });

  test("setFate overrides the delay in one direction until it is cleared", async () => {
    const world = await World.open();
    world.network.setDeliveryPolicy(TWO, ONE, () => [100]);
    const startedAt = world.time.now();
    const replies = world.request("hello");
    await world.time.runUntil(() => replies.length > 0);
    expect(world.time.now() - startedAt).toBe(105);
    world.network.setDeliveryPolicy(TWO, ONE, undefined);
    const again = world.request("hello");
    await world.time.runUntil(() => again.length > 0);
    expect(world.time.now() - startedAt).toBe(115);
  });

  test("messages with different delays are reordered", async () => {
    const world = await World.open();
    const delays = [30, 20, 10];
    world.network.deliveryPolicy = ({ leg }) => [leg === "request" ? (delays.shift() ?? 0) : 0];
    for (const text of ["a", "b", "c"]) world.request(text);
    await world.time.runUntil(() => world.seen.length === 3);
    expect(world.seen).toEqual(["c", "b", "a"]);
  });

  test("the delivery policy receives the sender, receiver, leg and payload", async () => {
    const world = await World.open();
    const observed: string[] = [];
    world.network.deliveryPolicy = ({ from, to, leg, payload }) => {
      observed.push(`${from}>${to} ${leg} ${utf8Text(payload)}`);
      return [1];
    };
    const replies = world.request("hello");
    await world.time.runUntil(() => replies.length > 0);
    expect(observed).toEqual(["n1>n2 request hello", "n2>n1 answer hello"]);
  });
});

describe("lost and duplicated messages", () => {
  test("a dropped request is never handled, and ends as unknown at its deadline", async () => {
    const world = await World.open();
    world.network.setDeliveryPolicy(ONE, TWO, IS_LOST);
    const replies = world.request("hello", 300);
    await world.time.runUntil(() => replies.length > 0);
    expect(replies).toEqual(LATE);
    expect(world.seen).toEqual([]);
    expect(world.one.peerState(TWO).kind).toBe("connected");
  });

  test("a request whose response is dropped is handled, but ends as unknown", async () => {
    const world = await World.open();
    world.network.deliveryPolicy = ({ leg }) => (leg === "response" ? [] : [5]);
    const replies = world.request("hello", 300);
    await world.time.runUntil(() => replies.length > 0);
    expect(replies).toEqual(LATE);
    expect(world.seen).toEqual(["hello"]);
  });

  test("a duplicated request is handled twice, but the sender gets one reply", async () => {
    const world = await World.open();
    world.network.deliveryPolicy = ({ leg }) => (leg === "request" ? [1, 40] : [1, 1]);
    const replies = world.request("hello");
    await world.time.advance(100);
    expect(world.seen).toEqual(["hello", "hello"]);
    expect(payloads(replies)).toEqual(["hello"]);
  });

  test("a silent connection is closed, and is re-established when messages get through again", async () => {
    const world = await World.open();
    world.network.setDeliveryPolicy(ONE, TWO, IS_LOST);
    const replies = world.request("hello");
    await world.time.runUntil(() => replies.length > 0);
    expect(replies).toEqual(LOST);
    expect(world.one.peerState(TWO)).toEqual({
      kind: "unreachable",
      hasEnded: false,
      reason: "silent for 1000 ms with requests unanswered",
    });
    await world.time.advance(500);
    expect(world.one.peerState(TWO).kind).toBe("unreachable");
    expect(world.request("hello")).toEqual([{ kind: "not-sent" }]);
    world.network.setDeliveryPolicy(ONE, TWO, undefined);
    await world.connected();
    expect(world.telemetry.count("peerConnections", TWO, "lost")).toBe(1);
  });
});

describe("network partitions", () => {
  test("cut() fails pending requests immediately and new ones as not-sent, until heal()", async () => {
    const world = await World.open();
    const replies = world.request("hello");
    world.network.cut(ONE, TWO);
    expect(replies).toEqual(LOST);
    expect(world.request("again")).toEqual([{ kind: "not-sent" }]);
    await world.time.advance(1_000);
    expect(world.seen).toEqual([]);
    expect(world.one.peerState(TWO)).toEqual({
      kind: "unreachable",
      hasEnded: false,
      reason: "the connection was reset",
    });
    world.network.heal(ONE, TWO);
    await world.connected();
    const after = world.request("after");
    await world.time.runUntil(() => after.length > 0);
    expect(payloads(after)).toEqual(["after"]);
  });

  test("cutting one direction leaves the opposite connection up", async () => {
    const world = new World();
    world.startOne();
    const two = world.startTwo();
    const bothUp = () =>
      world.one.peerState(TWO).kind === "connected" && two.peerState(ONE).kind === "connected";
    await world.time.runUntil(bothUp);
    world.network.cut(ONE, TWO);
    await world.time.advance(100);
    expect(world.one.peerState(TWO).kind).toBe("unreachable");
    expect(two.peerState(ONE).kind).toBe("connected");
  });

  test("a request in flight can still arrive after a brief network partition", async () => {
    const world = await World.open(({ leg }) => [leg === "request" ? 200 : 1]);
    const replies = world.request("late");
    world.network.cut(ONE, TWO);
    world.network.heal(ONE, TWO);
    await world.time.advance(300);
    expect(world.seen).toEqual(["late"]);
    expect(replies).toEqual(LOST);
  });
});

describe("crashes, restarts and pauses", () => {
  test("killing a node resets its connections, and earlier requests do not reach it after a restart", async () => {
    const world = await World.open(({ leg }) => [leg === "request" ? 200 : 1]);
    const replies = world.request("for the first life");
    world.network.leave(TWO);
    world.twoClock.stop();
    expect(replies).toEqual(LOST);
    world.two = world.startTwo();
    await world.connected();
    await world.time.advance(500);
    expect(world.seen).toEqual([]);
  });

  test("a power loss causes a timeout rather than a connection reset", async () => {
    const world = await World.open();
    const replies = world.request("hello");
    world.twoClock.stop();
    await world.time.advance(900);
    expect(replies).toEqual([]);
    expect(world.one.peerState(TWO).kind).toBe("connected");
    await world.time.advance(600);
    expect(replies).toEqual(LOST);
    world.network.leave(TWO);
    world.two = world.startTwo();
    await world.connected();
    expect(world.seen).toEqual([]);
  });

  test("a response in flight to a crashed sender is dropped, although correlation ids restart", async () => {
    const world = await World.open(({ leg }) => [leg === "response" ? 100 : 1]);
    const dead = world.request("dead");
    await world.time.runUntil(() => world.seen.length === 1);
    world.network.leave(ONE);
    world.oneClock.stop();
    world.startOne();
    await world.connected();
    const alive = world.request("alive");
    await world.time.advance(500);
    expect(dead).toEqual([]);
    expect(payloads(alive)).toEqual(["alive"]);
  });

  test("a response to a request from before the sender's restart is dropped", async () => {
    const world = new World();
    world.startOne();
    const held: (() => void)[] = [];
    world.startTwo((payload, respond) => {
      held.push(() => respond((writer) => writer.bytes(payload)));
    });
    await world.connected();
    const dead = world.request("dead");
    await world.time.runUntil(() => held.length === 1);
    world.network.leave(ONE);
    world.oneClock.stop();
    world.startOne();
    await world.connected();
    const alive = world.request("alive");
    held[0]?.();
    await world.time.advance(100);
    expect([dead, alive]).toEqual([[], []]);
    held[1]?.();
    await world.time.advance(100);
    expect([dead, payloads(alive)]).toEqual([[], ["alive"]]);
  });

  test("a briefly paused node keeps its connections, and responds when it resumes", async () => {
    const world = await World.open();
    world.twoClock.pause();
    const replies = world.request("hello");
    await world.time.advance(500);
    expect(replies).toEqual([]);
    world.twoClock.resume();
    await world.time.runUntil(() => replies.length > 0);
    expect(payloads(replies)).toEqual(["hello"]);
  });

  test("a node does not count its own pause as silence from its peers", async () => {
    const world = await World.open();
    const replies = world.request("hello", 60_000);
    world.oneClock.pause();
    await world.time.advance(5_000);
    world.oneClock.resume();
    await world.time.runUntil(() => replies.length > 0);
    expect(payloads(replies)).toEqual(["hello"]);
    expect(world.one.peerState(TWO).kind).toBe("connected");
  });
});

test.each([ONE, TWO])(
  "when %s rejects its peer, both sides disconnect and report the reason",
  async (refuser) => {
    const world = await World.open();
    const { two } = world;
    world.refuser = refuser;
    (refuser === ONE ? world.one : two).reach(LAYOUT.members);
    const refused = refuser === ONE ? "no connection to n2.0.0" : "no connection to n1.0.0";
    await world.time.runUntil(() =>
      [world.one.peerState(TWO), two.peerState(ONE)].every(
        (state) => state.kind === "unreachable" && state.reason === refused,
      ),
    );
    expect(world.one.nodeInfoOf(TWO)).toBeUndefined();
  },
);
