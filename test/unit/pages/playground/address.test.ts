import { expect, test } from "vitest";
import { addressOf, parseAddress } from "../../../../src/pages/playground/model/address/address.ts";
import type { Recording } from "../../../../src/pages/playground/model/address/address.ts";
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

test("a link leads to the same picture, with messages still under way", async () => {
  const run = await open({ nodes: 5, n: 4, r: 1, w: 2, mode: "siblings", seed: 77 });
  await play(run, [write(1), write(4)], { kind: "cut", nodes: [2, 5] }, write(5));
  await run.take({ kind: "clock", node: 3, aheadMs: -2_000 });
  await run.take({ kind: "crowd", isRunning: true });
  await run.advance(333);
  const again = await replay(recordingOf(run), drain);
  expect(again.isSame).toBe(true);
  expect(again.run.cluster.flights.length).toBeGreaterThan(0);
  expect(again.run.cluster.flights).toEqual(run.cluster.flights);
  expect(again.run.log.entries).toEqual(run.log.entries);
  expect(pictureOf(again.run)).toEqual(pictureOf(run));
  expect(addressOf(again.run)).toBe(addressOf(run));
});

test("a link is found out if its steps go another way here than where it was made", async () => {
  const run = await open();
  await play(run, write(1), read(2));
  const recording = recordingOf(run);
  const otherwise = { ...recording, settings: { ...recording.settings, seed: 2 } };
  expect((await replay(otherwise, drain)).isSame).toBe(false);
});

const SOUND =
  "v=1&nodes=3&n=3&r=2&w=2&mode=lww&habit=value&seed=1&steps=0.write.1_71.cut.1.3&until=90&sum=abc";

test("an address names a story, a run, or nothing", () => {
  expect(parseAddress("").kind).toBe("nothing");
  expect(parseAddress("#story=carts")).toMatchObject({ kind: "story", story: { id: "carts" } });
  expect(parseAddress(`#${SOUND}`)).toMatchObject({
    kind: "recording",
    recording: { steps: [{ atMs: 0 }, { atMs: 71, step: { kind: "cut", nodes: [1, 3] } }] },
  });
});

test.each([
  ["another version", SOUND.replace("v=1", "v=2"), "another version"],
  ["a story that nobody knows", "story=cats", "an unknown scenario"],
  ["something else", "top", "is not a playground link"],
  ["an end that was cut off", SOUND.slice(0, -12), "damaged"],
  ["a step that was cut off", SOUND.replace(".cut.1.3", ".cut.1"), "damaged"],
  ["a node that is not there", SOUND.replace("write.1", "write.4"), "damaged"],
  ["more replicas than nodes", SOUND.replace("n=3", "n=4"), "damaged"],
  ["steps in the wrong order", SOUND.replace("71.cut", "99.cut"), "damaged"],
  ["more time than a run has", SOUND.replace("until=90", "until=9000000"), "damaged"],
  ["more than any run has", `${SOUND}${"0".repeat(9_000)}`, "longer"],
])("a link with %s says what is wrong with it", (_, hash, why) => {
  expect(parseAddress(hash)).toMatchObject({ kind: "broken", why: expect.stringContaining(why) });
});
