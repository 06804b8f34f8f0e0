/**
 * L = max(R, N + 1 − min(R, W)): every learn round meets every write quorum W' with R + W' > N, whichever W earlier
 * writers chose, so a new stamp is above every acknowledged one. It meets every read quorum too, so the stamp is
 * above every version that was ever read.
 */
export function queryQuorumSize({ n, r, w }: { n: number; r: number; w: number }): number {
  return Math.max(r, n + 1 - Math.min(r, w));
}

/**
 * The fewest answers that a learn round may do with when it cannot have L in time. If R + W > N, the write
 * promises to be seen by later reads, and needs all of L. A write that asks for less, such as w=1 while nodes
 * are down, asks for availability: it is ordered after what W replicas know, and beyond that by clocks alone.
 */
export function queryQuorumMin({ n, r, w }: { n: number; r: number; w: number }): number {
  return r + w > n ? queryQuorumSize({ n, r, w }) : Math.min(w, queryQuorumSize({ n, r, w }));
}
