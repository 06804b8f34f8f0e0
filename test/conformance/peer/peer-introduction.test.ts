import { expect, test } from "vitest";
import type { Introduction } from "../../../src/core/releases/features.ts";
import type { Finalisation } from "../../../src/core/layout/cluster-config.ts";
import type { RequestHandler } from "../../../src/ports/transport.ts";
import {
  ask,
  connected,
  echo,
  ECHOED,
  echoOf,
  ONE,
  openPeer,
  pair,
  reasonOf,
  TWO,
  until,
} from "../support/peers.ts";

const said = (release: string, identity?: string): Introduction => ({
  release,
  features: ["live-lists"],
  since: 5,
  identity,
});

test("each side learns what the other says of itself, and goes by it when it answers", async () => {
  const { members, one, two } = await pair();
  const askers: unknown[] = [];
  const handler: RequestHandler = (payload, answer, asker) => {
    askers.push(asker);
    echo(payload, answer);
  };
  await using first = await openPeer(one, members, { introduction: () => said("0.2.0"), handler });
  await using second = await openPeer(two, members, { introduction: () => said("0.3.1"), handler });
  await connected(first.transport, TWO);
  await connected(second.transport, ONE);
  expect(first.transport.introductionOf(TWO)).toEqual(said("0.3.1"));
  expect(second.transport.introductionOf(ONE)).toEqual(said("0.2.0"));
  expect(await echoOf(first.transport, TWO)).toBe(ECHOED);
  expect(await echoOf(second.transport, ONE)).toBe(ECHOED);
  expect(askers).toEqual([said("0.2.0"), said("0.3.1")]);
});

test("release 0.1.0 says nothing of itself: both connect, and the other knows", async () => {
  const { members, one, two } = await pair();
  const askers: unknown[] = [];
  const handler: RequestHandler = (payload, answer, asker) => {
    askers.push(asker);
    echo(payload, answer);
  };
  await using old = await openPeer(one, members, { handler: echo });
  await using present = await openPeer(two, members, {
    introduction: () => said("0.2.0"),
    handler,
  });
  await connected(old.transport, TWO);
  await connected(present.transport, ONE);
  expect(present.transport.introductionOf(ONE)).toBeUndefined();
  expect(await echoOf(old.transport, TWO)).toBe(ECHOED);
  expect(await echoOf(present.transport, ONE)).toBe(ECHOED);
  expect(askers).toEqual([undefined]);
});

test("what a peer said is forgotten with the connection", async () => {
  const { members, one, two } = await pair();
  await using first = await openPeer(one, members);
  {
    await using _second = await openPeer(two, members, { introduction: () => said("0.2.0") });
    await connected(first.transport, TWO);
    expect(first.transport.introductionOf(TWO)).toEqual(said("0.2.0"));
  }
  await until("it is gone", () => first.transport.peerState(TWO).kind === "unreachable");
  expect(first.transport.introductionOf(TWO)).toBeUndefined();
  expect(ask(first.transport, TWO, "still there?")).toEqual([{ kind: "not-sent" }]);
});

const OWN = "aaaaaaaaaaaaaaaa";
const FOREIGN = "bbbbbbbbbbbbbbbb";
const final = (identity: string) => ({
  finality: () => ({ release: "0.2.0", identity }),
  introduction: () => said("0.2.0", identity),
});

test("two clusters of the same name: each side names the other, and logs it once", async () => {
  const { members, one, two } = await pair();
  await using first = await openPeer(one, members, final(OWN));
  await using second = await openPeer(two, members, final(FOREIGN));
  const another = /^refused: 'n\d' belongs to another cluster of the same name .* correct --peers/;
  for (const [{ transport, telemetry }, peer] of [
    [first, TWO],
    [second, ONE],
  ] as const) {
    await until("it is refused", () => another.test(reasonOf(transport, peer)));
    const dials = telemetry.count("peerConnections", peer, "failed");
    await until("it has dialled on", () => {
      return telemetry.count("peerConnections", peer, "failed") > dials + 2;
    });
    const reasons = telemetry.lines.map(({ fields }) => String(fields["reason"]));
    expect(reasons.filter((reason) => another.test(reason))).toHaveLength(1);
    expect(telemetry.lines.filter(({ message }) => message === "peer refused")).toEqual([]);
  }
});

test("a final cluster and release 0.1.0: neither connects to the other, and both say why", async () => {
  const { members, one, two } = await pair();
  await using old = await openPeer(one, members);
  await using present = await openPeer(two, members, final(OWN));
  const earlier = "'n1' runs release 0.1.0, and this cluster's upgrade to 0.2.0 is final";
  await until("n1 is refused", () => reasonOf(old.transport, TWO).includes(earlier));
  await until("n2 refuses it", () => reasonOf(present.transport, ONE).startsWith(earlier));
  expect(old.telemetry.count("peerConnections", TWO, "connected")).toBe(0);
  expect(present.telemetry.count("peerConnections", ONE, "connected")).toBe(0);
});

test("once the upgrade is final, open connections to earlier releases end", async () => {
  const { members, one, two } = await pair();
  let finality: Finalisation | undefined;
  await using old = await openPeer(one, members);
  await using present = await openPeer(two, members, {
    introduction: () => said("0.2.0"),
    finality: () => finality,
  });
  await connected(old.transport, TWO);
  await connected(present.transport, ONE);
  finality = { release: "0.2.0", identity: OWN };
  present.transport.reach(members);
  await until("n2 refuses n1", () => /is final/.test(reasonOf(present.transport, ONE)));
  await until("n1 is refused", () => /is final/.test(reasonOf(old.transport, TWO)));
  const warnings = present.telemetry.lines.filter(({ level }) => level === "warn");
  expect(warnings).toHaveLength(1);
});
