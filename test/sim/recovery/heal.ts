import { DEFAULT_BUCKET } from "../../../src/core/buckets/bucket.ts";
import { utf8 } from "../../../src/core/encoding/bytes.ts";
import { parseKey } from "../../../src/core/ids.ts";
import { votesNeeded } from "../../../src/core/layout/voters.ts";
import { recordKey } from "../../../src/core/record-key.ts";
import { decodeRecord } from "../../../src/core/version/record.ts";
import { fullRecordBytes } from "../../support/virtual/full-bytes.ts";
import { mountDisk } from "../nemesis/absent-disks.ts";
import { DISK_BYTES } from "../nemesis/nemesis.ts";
import { hasClockGuard, isStrong, keysOf } from "../scenario/scenario.ts";
import { directoryIdOn } from "../world/directory-entries.ts";
import type { World } from "../world/world.ts";

/** Limit in virtual time: a cluster that takes longer is considered unable to recover. */
export const HEAL_MS_MAX = 60_000;
/** A node that finds corruption gradually takes a new actor id at most every 20 minutes. */
const REPAIR_MS_MAX = 1_300_000;
/**
 * Longer than any request can take. Configuration vote requests take up to 20 s, and a lost one
 * counts against its peer until then.
 */
const QUIESCE_MS_MAX = 21_000;
/** Longer than the peer silence timeout, and than it takes to detect that the peer is back. */
const QUIESCE_MS_MIN = 3_000;
const POLL_MS = 100;
/** Longer than a newly started node may wait for a majority to confirm its configuration. */
const READ_MS_MAX = 3_000;
/** The pause before retrying a get that a small queue rejected. */
export const READ_PAUSE_MS = 500;

export function isHealed({ now: { members }, serving }: World): boolean {
  return serving.every(
    (machine) =>
      machine.isReady &&
      (!machine.isCoordinator || machine.isServing) &&
      machine.isInSync &&
      machine.node?.clockProblem === undefined &&
      members.every((peer) => peer === machine || machine.isConnectedTo(peer)),
  );
}

export async function heal(world: World): Promise<void> {
  world.endFaults();
  for (const a of world.machines) {
    a.resume();
    mountDisk(world, a);
    a.disk.fail("batch", { times: 0 });
    a.disk.capacityBytes = DISK_BYTES;
    if (hasClockGuard(world.scenario)) a.wallOffsetMs = 0;
    a.start();
    for (const b of world.machines) {
      if (a === b) continue;
      world.network.setDeliveryPolicy(a.id, b.id, undefined);
      // Runs with batches must be short. A reset ends the requests that lost a message, which may take 20 s otherwise.
      if (world.scenario.batches !== undefined) world.network.reset(a.id, b.id);
      world.network.heal(a.id, b.id);
    }
  }
  await quiesce(world);
  if (!world.wereDisksAbsent) replaceLostVoters(world);
  await world.time.runUntil(() => isHealed(world), { withinMs: HEAL_MS_MAX });
}

/** With W = N, the data survives the loss of most disks, but only an operator can restore a majority of the voters. */
function replaceLostVoters({ now: { clusterConfig, members }, sometimes }: World): void {
  const { voters } = clusterConfig;
  if (voters === undefined) return;
  const lost = members.filter(
    ({ disk, id }) => voters.has(id) && voters.get(id) !== directoryIdOn(disk),
  );
  if (voters.size - lost.length >= votesNeeded(voters, lost.length)) return;
  sometimes.note("an operator replaced lost voters");
  for (const machine of lost) {
    machine.kill();
    machine.start({ acceptDataLoss: true });
  }
}

/**
 * Advances time until every earlier request has ended, including those that lost a message. Members
 * agree on the GC watermark only in such a quiet period, so runs with tombstone GC get a long one.
 */
async function quiesce({ machines, scenario, time }: World): Promise<void> {
  const inFlight = machines.map(({ transport }) => [transport, transport?.taken ?? 0] as const);
  const until = time.now() + QUIESCE_MS_MAX;
  const haveEnded = (): boolean =>
    inFlight.every(([transport, taken]) => transport?.haveEnded(taken) !== false);
  while (!haveEnded() && time.now() < until) await time.advance(POLL_MS);
  await time.advance(scenario.forgets === true ? QUIESCE_MS_MAX : QUIESCE_MS_MIN);
}

/**
 * A node repairs a corrupt record once it has read it from disk. That takes a restart, to empty the
 * cache, and a read.
 */
export async function repairCorruptRecords(world: World): Promise<void> {
  const damaged = damagedKeys(world);
  if (damaged.size === 0) return;
  for (const machine of world.now.members) {
    machine.kill();
    machine.start();
  }
  await world.time.runUntil(() => isHealed(world), { withinMs: HEAL_MS_MAX });
  for (const key of damaged) {
    for (const { operations } of world.now.members) {
      // A read queue of size one may still hold the previous get's hedged request. The node would
      // then not find the corruption.
      if (world.scenario.knobs?.readQueueMax !== undefined) await world.time.advance(READ_PAUSE_MS);
      const r = isStrong(world.scenario) ? undefined : 1;
      const request = {
        bucket: DEFAULT_BUCKET,
        key: parseKey(utf8(key)),
        r,
        timeoutMs: READ_MS_MAX,
      };
      await world.time.settled(operations?.read(request).catch(() => {}) ?? Promise.resolve());
    }
  }
  await world.time.runUntil(() => damagedKeys(world).size === 0, { withinMs: REPAIR_MS_MAX });
}

function damagedKeys({ now: { members: machines }, scenario }: World): ReadonlySet<string> {
  const damaged = new Set<string>();
  for (const key of keysOf(scenario)) {
    const address = recordKey(DEFAULT_BUCKET, parseKey(utf8(key)));
    for (const { disk } of machines) {
      const bytes = fullRecordBytes(disk, address);
      if (bytes !== undefined && decodeRecord(address, bytes).kind === "damaged") damaged.add(key);
    }
  }
  return damaged;
}
