// A write first queries some replicas for the key's newest timestamp, and then takes a higher one, as in ABD. These
// functions say how many replicas must respond to that query.

/**
 * The size of the timestamp query quorum: L = max(R, N + 1 − min(R, W)). It intersects every write quorum W' with R +
 * W' > N, whichever W earlier writers chose, so a new timestamp is above every acknowledged one. It also intersects
 * every read quorum, so the timestamp is above every version that was ever read.
 */
export function queryQuorumSize({ n, r, w }: { n: number; r: number; w: number }): number {
  return Math.max(r, n + 1 - Math.min(r, w));
}

/**
 * The minimum responses that a timestamp query accepts if it cannot get L in time. If R + W > N, later reads are
 * guaranteed to see the write, which requires all L. A weaker write, such as w=1 while nodes are down, favours
 * availability: it is ordered after what W replicas know, and otherwise only by clocks.
 */
export function queryQuorumMin({ n, r, w }: { n: number; r: number; w: number }): number {
  return r + w > n ? queryQuorumSize({ n, r, w }) : Math.min(w, queryQuorumSize({ n, r, w }));
}
