import type { MirrorStatus } from "../../../src/core/mirror/status.ts";
import type { MirrorDifference } from "../../../src/ports/mirrors.ts";
import type { SiteName } from "../../support/virtual/site-network.ts";
import { hasCrossed, leavesNoValue, peerOf, timestampOf, type Write } from "./ledger.ts";
import type { MirrorWorld } from "./world.ts";

/** The file that `kv mirror reseed --save` writes. */
export interface Saved {
  readonly site: SiteName;
  readonly frozen: MirrorStatus;
  readonly at: number;
  readonly differences: ReadonlyMap<string, MirrorDifference>;
}

/** Every write that the frozen site has acknowledged must be in the file or at the peer. */
export function checkSaved(world: MirrorWorld, { site, at, differences }: Saved): void {
  const { ledger } = world;
  for (const write of ledger.required.filter((each) => each.site === site)) {
    const atPeer = world.versions(peerOf(site), write.key);
    const difference = differences.get(write.key);
    if (difference !== undefined) {
      ledger.check("saved-differences", "the file", write, difference.local?.versions ?? []);
      if (!ledger.isReflected(write, atPeer))
        world.sometimes.note("checked: a missing write was saved");
      continue;
    }
    // The comparison saw neither expired values nor the peer's later writes.
    const compared = atPeer.filter(({ writeId }) => {
      const other = ledger.byId.get(writeId);
      if (other === undefined || leavesNoValue(other)) return false;
      return (other.ack?.at ?? Infinity) < at || timestampOf(other) >= write.ack.timestamp;
    });
    if (!ledger.isReflected(write, atPeer))
      ledger.check("saved-differences", "the file omits a key, but the peer", write, compared);
  }
}

interface Merge {
  readonly saved: Saved;
  /** The writes that both sites had stored before the merge. */
  readonly crossed: readonly Write[];
  readonly detached: SiteName | undefined;
}

/** Marks the writes that the merge of a two-way `lww` reseed is documented to drop or to give a new timestamp. */
export function allowMergeLosses(world: MirrorWorld, { saved, crossed, detached }: Merge): void {
  const ceiling = Math.max(0, ...crossed.map(timestampOf));
  for (const [key, writes] of world.ledger.byKey) {
    const shared = Math.max(0, ...crossed.filter((each) => each.key === key).map(timestampOf));
    const pending = writes.filter((each) => timestampOf(each) > shared);
    for (const write of writes)
      if (write.site === saved.site && timestampOf(write) >= shared)
        write.mayGetNewTimestamp = true;
    // The merge skips a key that has no value at either site.
    const frozen = pending.filter(({ site }) => site === saved.site);
    for (const write of upToLastRemoval(frozen))
      if (!hasCrossed(write)) write.discardedAt ??= saved.at;
    if (detached === undefined) continue;
    const { local, peer } = saved.differences.get(key) ?? {};
    const [atDetached, atOther] = detached === saved.site ? [local, peer] : [peer, local];
    const unseen = pending.find(({ id }) => id === atOther?.versions[0]?.writeId);
    if (unseen !== undefined && atDetached === undefined && timestampOf(unseen) <= ceiling) {
      world.reached("a value that may have crossed the link was only in the file");
      for (const write of writes)
        if (timestampOf(write) <= timestampOf(unseen)) write.mayBeDropped = true;
    }
    // A collected tombstone cannot defeat a concurrent write of the other site.
    if (pending.some(({ site }) => site !== detached)) {
      const own = pending.filter(({ site }) => site === detached);
      for (const write of upToLastRemoval(own)) write.mayLoseConflict = true;
    }
  }
}

function upToLastRemoval(writes: readonly Write[]): readonly Write[] {
  const last = Math.max(0, ...writes.filter(leavesNoValue).map(timestampOf));
  return writes.filter((write) => timestampOf(write) <= last);
}
