import { DEFAULT_BUCKET } from "../../../src/core/buckets/bucket.ts";
import { hex, utf8 } from "../../../src/core/encoding/bytes.ts";
import { parseKey } from "../../../src/core/ids.ts";
import { recordKey } from "../../../src/core/record-key.ts";
import type { World } from "../world/world.ts";
import { fullRecordBytes } from "../../support/virtual/full-bytes.ts";

/**
 * How long a healthy cluster may take for one more key to converge. With the smallest legal queues,
 * each scrub pass repairs only a few keys.
 */
const CONVERGE_KEY_MS_MAX = 60_000;
const POLL_MS = 500;

/** No client has read since the faults ended, so anti-entropy alone must bring replicas what they missed. */
export async function checkCaughtUp(world: World, keys: readonly string[]): Promise<void> {
  const { liveness, time } = world;
  let until = time.now() + CONVERGE_KEY_MS_MAX;
  let differing = keys.filter((key) => differs(world, key));
  while (differing.length > 0 && time.now() < until) {
    await time.advance(POLL_MS);
    const left = differing.filter((key) => differs(world, key));
    if (left.length < differing.length) until = time.now() + CONVERGE_KEY_MS_MAX;
    differing = left;
  }
  liveness.examine(keys.length);
  for (const key of differing) {
    liveness.violation(
      key,
      [],
      () =>
        `Its replicas still differ, and no key has converged in the last ${CONVERGE_KEY_MS_MAX / 1_000} s, although no ` +
        `fault is active and anti-entropy runs continuously.`,
    );
  }
}

/**
 * Waits until all replicas are identical at the same time, with a time limit per converged key.
 * Long-expired values can be removed at any moment, and a replica that was busy then catches up
 * only in the next scrub pass.
 */
export async function untilConverged(world: World, keys: readonly string[]): Promise<void> {
  const count = (): number => keys.filter((key) => differs(world, key)).length;
  let until = world.time.now() + CONVERGE_KEY_MS_MAX;
  for (let least = count(); least > 0 && world.time.now() < until;) {
    await world.time.advance(POLL_MS);
    const left = count();
    if (left < least) until = world.time.now() + CONVERGE_KEY_MS_MAX;
    least = Math.min(least, left);
  }
}

function differs(world: World, key: string): boolean {
  const { collectedVersions, now } = world;
  const address = recordKey(DEFAULT_BUCKET, parseKey(utf8(key)));
  const list = world.replicasOf(address);
  const held = now.members
    .filter(({ id }) => list.includes(id))
    .map(({ disk }) => {
      const bytes = fullRecordBytes(disk, address);
      return collectedVersions.state(address, bytes)?.digest ?? (bytes && hex(bytes));
    });
  return new Set(held).size > 1;
}
