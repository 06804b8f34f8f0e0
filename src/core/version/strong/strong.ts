import type { RecordKey } from "../../record-key.ts";
import { NO_BALLOT, type Ballot } from "./ballot.ts";
import { encodeStrong, type StrongRecord } from "./strong-record.ts";

// The rules of a Paxos acceptor, which a replica applies to its record of a `strong` key (a register). The replica
// stores the returned state durably before it responds.

const NOTHING = {
  promised: NO_BALLOT,
  accepted: NO_BALLOT,
  registerValue: undefined,
  window: undefined,
  intent: undefined,
};

/** An acceptor's state after a request; undefined if an earlier promise rejects it, and nothing changes. */
type Next = StrongRecord | undefined;

/**
 * The prepare phase: from now on, no ballot below this one is accepted. It is granted only if this ballot is
 * above the promised one, so that two proposals which share a ballot by mistake cannot both get it.
 */
export function promise(key: RecordKey, stored: StrongRecord | undefined, ballot: Ballot): Next {
  const { promised, accepted, registerValue, window, intent } = stored ?? NOTHING;
  return ballot > promised
    ? encodeStrong(key, { promised: ballot, accepted, registerValue, window, intent })
    : undefined;
}

/** The accept phase: the proposal is stored as it is, and also promises its proposer's next ballot. */
export function accept(stored: StrongRecord | undefined, proposal: StrongRecord): Next {
  return stored === undefined || proposal.accepted >= stored.promised ? proposal : undefined;
}

/**
 * Merges two registers (the records of a `strong` key) during a resync; otherwise a register changes only through
 * proposals. The resyncing replica counts in no quorum until it has copied from enough others that, together, have
 * accepted and promised everything in the lost register on which any node relied.
 *
 * The copy may show as accepted a proposal that the lost register had promised to reject. That is harmless as long as
 * it is not counted as a vote; see {@link StrongRecord.isUncontested}.
 */
export function mergeStrong(
  key: RecordKey,
  stored: StrongRecord,
  incoming: StrongRecord,
): StrongRecord {
  const newer = incoming.accepted > stored.accepted ? incoming : stored;
  const promised = incoming.promised > stored.promised ? incoming.promised : stored.promised;
  if (newer.promised === promised) return newer;
  const { accepted, registerValue, window, intent } = newer;
  return encodeStrong(key, { promised, accepted, registerValue, window, intent });
}
