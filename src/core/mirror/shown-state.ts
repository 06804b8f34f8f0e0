import type { MirrorStatus } from "./status.ts";

/** The threshold of the alert KvMirrorLag. */
export const LAG_SECONDS_MAX = 60;
/** A failure that is shorter than this leaves a mirror `active`. */
const INTERRUPTED_SECONDS = 5;

/** The mirror's `condition`. Its `state` is `active` even while nothing is replicated. */
export function shownState(mirror: MirrorStatus): string {
  const { lagSeconds, peerLagSeconds, problem, restoredSite, state } = mirror;
  if (restoredSite === "local") return "restored";
  if (restoredSite === "peer") return "peer-restored";
  if (state !== "active") return state;
  const lag = Math.max(lagSeconds ?? 0, peerLagSeconds ?? 0);
  if (problem !== null && (lagSeconds === null || lag > INTERRUPTED_SECONDS)) return "interrupted";
  return lag > LAG_SECONDS_MAX ? "behind" : state;
}
