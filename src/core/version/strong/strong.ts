import type { RecordKey } from "../../record-key.ts";
import { NO_BALLOT, type Ballot } from "./ballot.ts";
import { encodeStrong, type StrongRecord } from "./strong-record.ts";
import { NO_INTENTS } from "./intent-list.ts";

// The rules of a Paxos acceptor, which a replica applies to its record of a `strong` key (a register). The replica
// stores the returned state durably before it responds.

const NOTHING = {
  promised: NO_BALLOT,
  accepted: NO_BALLOT,
  registerValue: undefined,
  window: undefined,
  intents: NO_INTENTS,
};

/** An acceptor's state after a request; undefined if an earlier promise rejects it, and nothing changes. */
type Next = StrongRecord | undefined;

/**
 * The prepare phase: from now on, no ballot below this one is accepted. It is granted only if this ballot is
 * above the promised one, so that two proposals which share a ballot by mistake cannot both get it.
 */
export function promise(key: RecordKey, stored: StrongRecord | undefined, ballot: Ballot): Next {
  const { promised, accepted, registerValue, window, intents } = stored ?? NOTHING;
  return ballot > promised
    ? encodeStrong(key, { promised: ballot, accepted, registerValue, window, intents })
    : undefined;
}

/**
 * The accept phase: the proposal is stored as it is, unless a higher ballot was promised. The proposer has set
 * `proposal.promised` to its next ballot, so that its next proposal for the key can skip the prepare phase.
 */
export function accept(stored: StrongRecord | undefined, proposal: StrongRecord): Next {
  return stored === undefined || proposal.accepted >= stored.promised ? proposal : undefined;
}

/**
 * Merges two copies of a register: the result has the latest accepted proposal and the highest promise. This is how a
 * replica that has lost its data rebuilds its acceptor state in a resync. It does not vote until it has copied from
 * N − W + 1 others, so at least one source knows each promise and each proposal that had a majority.
 *
 * The result may show a vote that the replica never cast. Say only n3 has accepted ballot 5, and n1 and n2 have
 * promised ballot 9. n1 loses its disk and copies from both, so it has "accepted 5, promised 9". n1 and n3 now look
 * like a majority for 5, although the proposer of 9 never saw that value and may still replace it. So reads do not
 * trust a register with such a later promise; see {@link StrongRecord.isUncontested}.
 */
export function mergeStrong(
  key: RecordKey,
  stored: StrongRecord,
  incoming: StrongRecord,
): StrongRecord {
  const newer = incoming.accepted > stored.accepted ? incoming : stored;
  const promised = incoming.promised > stored.promised ? incoming.promised : stored.promised;
  if (newer.promised === promised) return newer;
  const { accepted, registerValue, window, intents } = newer;
  return encodeStrong(key, { promised, accepted, registerValue, window, intents });
}
