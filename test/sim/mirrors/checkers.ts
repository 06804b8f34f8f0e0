import { decodeSiteResponse } from "../../../src/core/messages/mirror.ts";
import type { Version } from "../../../src/core/version/version.ts";
import type { SiteName } from "../../support/virtual/site-network.ts";
import { LEASE_MS } from "./clients.ts";
import {
  leavesNoValue,
  peerOf,
  versionText,
  Violation,
  writeText,
  type AckedWrite,
} from "./ledger.ts";
import { SITES, type MirrorWorld } from "./world.ts";

/** Each receiver must get this many empty pages in a row. */
const EMPTY_PAGES = 4;
const LINK_MS = 10;
const CLOCK_STEP_EVERY_MS = 6_000;

/** From a forced promotion to the end of the old source's reseed. */
export interface Split {
  readonly from: number;
  readonly until: number;
}

/** Once the new source of a planned promotion has acknowledged a write, the old one must accept none. */
export function checkHandover({ ledger, sometimes, source }: MirrorWorld, since: number): void {
  const writes = ledger.acked.filter(({ begunAt }) => begunAt >= since);
  const first = writes.find(({ site }) => site === source);
  if (first === undefined) return;
  const late = writes.find(({ site, begunAt }) => site !== source && begunAt > first.ack.at);
  if (late !== undefined)
    throw new Violation("one-writer", `the ${writeText(late)} began after the ${writeText(first)}`);
  sometimes.note("checked: a handover");
}

/** A site must store its peer's writes with their timestamps, actors, values and expiries. */
export function checkOriginals({ ledger, sometimes }: MirrorWorld): void {
  for (const write of ledger.writes.filter(
    ({ mayGetNewTimestamp }) => mayGetNewTimestamp !== true,
  )) {
    for (const [text, { content }] of write.stored[peerOf(write.site)]) {
      // The tombstone of an expired or reconciled value has that value's write id.
      if (content === undefined && write.kind !== "delete") continue;
      if (!write.stored[write.site].has(text))
        throw new Violation("original-timestamps", `the ${writeText(write)} became ${text}`);
      sometimes.note("checked: a mirrored version");
    }
  }
}

/** In a one-way mirror, the successive writes of a key are ordered, whichever site took them. */
export function checkOrder(world: MirrorWorld, splits: readonly Split[]): void {
  const { acked } = world.ledger;
  if (world.scenario.twoWay || world.scenario.mode === "siblings") return;
  for (const later of acked) {
    for (const earlier of acked) {
      if (earlier.key !== later.key || earlier.ack.at >= later.begunAt) continue;
      const areConcurrent =
        earlier.site !== later.site &&
        splits.some(({ from, until }) => earlier.ack.at >= from && later.begunAt <= until);
      if (!areConcurrent) checkPair(world, earlier, later);
    }
  }
}

function checkPair(
  { ledger, sometimes }: MirrorWorld,
  earlier: AckedWrite,
  later: AckedWrite,
): void {
  const ensure = (checker: string, holds: boolean): void => {
    if (!holds)
      throw new Violation(checker, `the ${writeText(later)} ignores the ${writeText(earlier)}`);
    if (earlier.site !== later.site) sometimes.note(`checked: ${checker} across a promotion`);
  };
  const [before, after] = [earlier.ack, later.ack];
  if (before.token !== undefined && after.token !== undefined)
    ensure("fencing-tokens", after.token > before.token);
  if (earlier.mayBeDropped === true) return;
  ensure("write-order", after.timestamp > before.timestamp);
  if (before.counter !== undefined && after.counter !== undefined)
    ensure("counter-order", after.counter > before.counter);
  if (earlier.kind === "lock" && later.kind === "lock") {
    const isReleased = ledger.of(earlier.key).some(({ replaces }) => replaces.includes(earlier.id));
    ensure("mutual-exclusion", isReleased || after.at >= earlier.begunAt + LEASE_MS);
  }
}

/** Waits until both sites' disks have the same values. */
export function awaitConvergence(world: MirrorWorld): Promise<void> {
  return world.eventually("convergence", () => {
    for (const key of world.ledger.byKey.keys()) {
      const copies = SITES.flatMap((site) => [
        world.versions(site, key),
        ...world.records(site, key).map(({ versions }) => versions),
      ]);
      const texts = copies.map((versions) => textOf(lasting(world, versions)));
      if (new Set(texts).size > 1) return `the copies of ${key} are ${JSON.stringify(texts)}`;
    }
    return undefined;
  });
}

/** Waits until no disk has a tombstone, an expired value or an empty register. */
export async function awaitCollection(world: MirrorWorld): Promise<void> {
  const obstacle = (): string | undefined => {
    for (const key of world.ledger.byKey.keys()) {
      const keeper = SITES.find((site) =>
        world.records(site, key).some(({ versions }) => lasting(world, versions).length === 0),
      );
      if (keeper !== undefined) return `${keeper} keeps a record of ${key}`;
    }
    return undefined;
  };
  if (obstacle() === undefined) return;
  let steppedAt = world.time.now();
  await world.eventually("collection", () => {
    // A register's retention begins again with the ballot that expires or repairs it.
    if (world.scenario.mode === "strong" && world.time.now() > steppedAt + CLOCK_STEP_EVERY_MS) {
      steppedAt = world.time.now();
      world.stepClocks();
    }
    return obstacle();
  });
  world.reached("checked: both sites collected their tombstones");
}

/** Counts the empty pages on the link from now on. @returns a function that waits until no record crosses it */
export function watchForEcho(world: MirrorWorld): () => Promise<void> {
  let emptyPages = { a: 0, b: 0 };
  world.sites.network.delayOf = ({ caller, leg, bytes }) => {
    const page = leg === "response" ? decodeSiteResponse(bytes) : undefined;
    if (page?.end !== undefined) emptyPages[caller] += 1;
    if (page !== undefined && page.records.length > 0) emptyPages = { a: 0, b: 0 };
    return LINK_MS;
  };
  const receivers = world.scenario.twoWay ? SITES : [peerOf(world.source)];
  return () =>
    world.eventually(
      "no-echo",
      () => receivers.some((site) => emptyPages[site] < EMPTY_PAGES) && "the link is not idle",
    );
}

/** Reads every key at both sites, as a client. */
export async function checkReads(world: MirrorWorld): Promise<void> {
  const { bucket, ledger } = world;
  const { required } = ledger;
  const check = async (site: SiteName, key: string): Promise<void> => {
    const read = await world.retry(site, (node) => node.get(key, { bucket }));
    const single = read.version?.content === undefined || read.expired ? [] : [read.version];
    const values = read.siblings.length > 0 ? read.siblings : single;
    for (const write of required.filter((each) => each.key === key))
      ledger.check(leavesNoValue(write) ? "no-resurrection" : "no-lost-write", site, write, values);
    if (values.length > 1) world.sometimes.note("checked: concurrent siblings");
    const ids = (versions: readonly Version[]): string =>
      [...new Set(lasting(world, versions).map(({ writeId }) => writeId))].toSorted().join();
    if (ids(values) !== ids(world.versions(peerOf(site), key)))
      throw new Violation("convergence", `only ${site} returns [${textOf(values)}] for ${key}`);
  };
  await Promise.all(
    SITES.flatMap((site) => [...ledger.byKey.keys()].map((key) => check(site, key))),
  );
}

/** The values that do not expire during a run. */
function lasting({ ledger }: MirrorWorld, versions: readonly Version[]): readonly Version[] {
  return versions.filter(({ content, writeId }) => {
    const write = ledger.byId.get(writeId);
    return content !== undefined && (write === undefined || !leavesNoValue(write));
  });
}

function textOf(versions: readonly Version[]): string {
  return versions.map(versionText).toSorted().join(", ");
}
