/** Smaller differences in round-trip time occur within one zone. */
const GAP_MS_MIN = 1;
/** A difference counts only if it is this many times the jitter of either endpoint. */
const GAP_JITTERS_MIN = 3;

/** The network distance to an endpoint. */
export interface Distance {
  /** The shortest round trip, because a pause or a handshake can only add time. */
  readonly roundTripMs: number;
  /** How much longer the median took. Propagation delay is constant, whereas queueing delay varies. */
  readonly jitterMs: number;
}

export function distanceOf(samplesMs: readonly number[]): Distance {
  const sorted = samplesMs.toSorted((a, b) => a - b);
  const roundTripMs = sorted[0] as number;
  return { roundTripMs, jitterMs: (sorted[sorted.length >> 1] as number) - roundTripMs };
}

/** Omits the candidates that are clearly farther than another. One that has not been measured stays. */
export function nearestOf<T extends { readonly distance: Distance | undefined }>(
  candidates: readonly T[],
): readonly T[] {
  return candidates.filter(
    ({ distance }) => !candidates.some((other) => isClearlyFarther(distance, other.distance)),
  );
}

function isClearlyFarther(far: Distance | undefined, near: Distance | undefined): boolean {
  if (far === undefined || near === undefined) return false;
  const noiseMs = GAP_JITTERS_MIN * Math.max(far.jitterMs, near.jitterMs);
  return far.roundTripMs - near.roundTripMs > Math.max(GAP_MS_MIN, near.roundTripMs, noiseMs);
}
