// The playground simulates a cluster in the browser, and encodes a run in a shareable link (its "address"). A "cut"
// step breaks the link between two nodes, and "crowd" starts background clients.
import { expect, test } from "vitest";
import {
  addressOf,
  parseAddress,
  type Recording,
} from "../../../../src/pages/playground/model/address/address.ts";
import { replay } from "../../../../src/pages/playground/model/address/replay.ts";
import { pictureOf } from "../../../../src/pages/playground/model/run/picture.ts";
import type { Run } from "../../../../src/pages/playground/model/run/run.ts";
import { drain } from "../../../support/virtual/virtual-cluster.ts";
import { open, play, read, write } from "./play.ts";

function recordingOf(run: Run): Recording {
  const address = parseAddress(addressOf(run));
  if (address.kind !== "recording") throw new Error(`the address is ${address.kind}`);
  return address.recording;
}

test("opening a shared playground link restores the same state, including messages in flight", async () => {
  const run = await open({ nodes: 5, n: 4, r: 1, w: 2, mode: "siblings", seed: 77 });
  await play(run, [write(1), write(4)], { kind: "cut", nodes: [2, 5] }, write(5));
  await run.take({ kind: "clock", node: 3, aheadMs: -2_000 });
  await run.take({ kind: "crowd", isRunning: true });
  await run.advance(333);
  const replayed = await replay(recordingOf(run), drain);
  expect(replayed.isSame).toBe(true);
  expect(replayed.run.cluster.flights.length).toBeGreaterThan(0);
  expect(replayed.run.cluster.flights).toEqual(run.cluster.flights);
  expect(replayed.run.log.entries).toEqual(run.log.entries);
  expect(pictureOf(replayed.run)).toEqual(pictureOf(run));
  expect(addressOf(replayed.run)).toBe(addressOf(run));
});

test("a playground replay detects that it has diverged from the recorded run", async () => {
  const run = await open();
  await play(run, write(1), read(2));
  const recording = recordingOf(run);
  const withOtherSeed = { ...recording, settings: { ...recording.settings, seed: 2 } };
  expect((await replay(withOtherSeed, drain)).isSame).toBe(false);
});

// A write through node 1 at 0 ms, and a cut between nodes 1 and 3 at 71 ms. The run ends at 90 ms.
const VALID_LINK =
  "v=1&nodes=3&n=3&r=2&w=2&mode=lww&habit=value&seed=1&steps=0.write.1_71.cut.1.3&until=90&sum=abc";

test("the playground parses a URL fragment as a guided scenario, a recorded run or empty", () => {
  expect(parseAddress("").kind).toBe("nothing");
  expect(parseAddress("#story=carts")).toMatchObject({ kind: "story", story: { id: "carts" } });
  expect(parseAddress(`#${VALID_LINK}`)).toMatchObject({
    kind: "recording",
    recording: { steps: [{ atMs: 0 }, { atMs: 71, step: { kind: "cut", nodes: [1, 3] } }] },
  });
});

test.each([
  ["another version", VALID_LINK.replace("v=1", "v=2"), "another version"],
  ["an unknown scenario name", "story=cats", "an unknown scenario"],
  ["an unrelated fragment", "top", "is not a playground link"],
  ["a truncated end", VALID_LINK.slice(0, -12), "damaged"],
  ["a truncated step", VALID_LINK.replace(".cut.1.3", ".cut.1"), "damaged"],
  ["an unknown node", VALID_LINK.replace("write.1", "write.4"), "damaged"],
  ["more replicas than nodes", VALID_LINK.replace("n=3", "n=4"), "damaged"],
  ["steps out of order", VALID_LINK.replace("0.write", "80.write"), "damaged"],
  ["a step after the end of the run", VALID_LINK.replace("71.cut", "99.cut"), "damaged"],
  ["a duration over the limit", VALID_LINK.replace("until=90", "until=9000000"), "damaged"],
  ["too many characters", `${VALID_LINK}${"0".repeat(9_000)}`, "longer"],
])("a playground link with %s is rejected with an explanation", (_, hash, why) => {
  expect(parseAddress(hash)).toMatchObject({ kind: "broken", why: expect.stringContaining(why) });
});
