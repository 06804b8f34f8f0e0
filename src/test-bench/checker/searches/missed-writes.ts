import type { Acknowledgement } from "../indexed/acknowledgement.ts";
import type { Read } from "../indexed/version-history.ts";
import { Peaks } from "./peaks.ts";

/** A get that returned something older than a write that it had to find. */
export interface MissedWrite {
  readonly read: Read;
  readonly write: Acknowledgement;
  /** How the version is known to be older: by real time or by timestamps. */
  readonly older: "by-times" | "by-timestamps";
}

/**
 * Those of the given gets that returned too old a version, each with one of the acknowledged writes
 * that it missed. `regular` defines "too old", and the quorums for which this is guaranteed.
 *
 * @param reads in the order of their calls
 * @param acknowledgements in the order of their ends
 */
export function* missedWrites(
  reads: readonly Read[],
  acknowledgements: readonly Acknowledgement[],
): Generator<MissedWrite> {
  const calls = new Peaks<Acknowledgement>();
  const timestamps = new Peaks<Acknowledgement>();
  let next = 0;
  for (const read of reads) {
    const { operation, version } = read;
    for (let ack = acknowledgements[next]; ack !== undefined; ack = acknowledgements[++next]) {
      if (!((ack.by.end ?? Infinity) < operation.call)) break;
      note(ack, { calls, timestamps });
    }
    const reach = operation.n - operation.r + 1;
    const later = version.sync ? calls.highest({ reach, threshold: version.w }) : undefined;
    if (later !== undefined && later.height > version.surelyAckedAt) {
      yield { read, write: later.by, older: "by-times" };
      continue;
    }
    const timestamp = operation.timestamp ?? version.timestamp;
    const greater = timestamps.highest({ reach, threshold: Infinity });
    if (greater !== undefined && timestamp !== undefined && greater.height > timestamp) {
      yield { read, write: greater.by, older: "by-timestamps" };
    }
  }
}

type AckPeaks = Peaks<Acknowledgement>;

function note(
  ack: Acknowledgement,
  { calls, timestamps }: { calls: AckPeaks; timestamps: AckPeaks },
) {
  const { version, by } = ack;
  calls.note({ reach: by.w, threshold: version.queriesFrom }, version.call, ack);
  if (version.timestamp !== undefined)
    timestamps.note({ reach: by.w, threshold: 0 }, version.timestamp, ack);
}
