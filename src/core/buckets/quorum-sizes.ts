import type { NodeId } from "../ids.ts";

// The size of every quorum of a key's replicas. A function named `…Needed` returns the responses that a round waits
// for. The other sizes are out of N, as clients and operators see them.
//
// Invariant: while a partition moves, it has `extra` replicas beyond N, and every quorum grows by as many, so that it
// contains a quorum of both the previous and the next replicas. Suppose that [n1, n2, n3] becomes [n2, n3, n4] with
// R=W=2. A write on two of the four, n1 and n4, would be missed by a read of n2 and n3. A write on three cannot be.

type Sizes = Readonly<Record<"n" | "r" | "w", number>>;

interface Extra {
  readonly extra: number;
}

type SetSizes = Sizes & Extra & { readonly storedW?: number };

/** The sizes in an operation's plan, whose R and W may be the client's choice. */
type PlanSizes = Omit<Sizes, "n"> & Extra & { readonly preferenceList: readonly NodeId[] };

/** The responses that a quorum of `size` out of N needs. */
export function withExtra(size: number, { extra }: Extra): number {
  return size + extra;
}

/** How many out of N these responses are sure to include. Results report this count. */
export function withoutExtra(responses: number, { extra }: Extra): number {
  return responses - extra;
}

export function nOf(plan: PlanSizes): number {
  return withoutExtra(plan.preferenceList.length, plan);
}

export function sizesOf(plan: PlanSizes): SetSizes {
  return { n: nOf(plan), r: plan.r, w: plan.w, extra: plan.extra };
}

/** Whether every read intersects every acknowledged write. */
export function hasOverlap(plan: PlanSizes): boolean {
  return plan.r + plan.w > nOf(plan);
}

export function readsNeeded(sizes: Pick<SetSizes, "r" | "extra">): number {
  return withExtra(sizes.r, sizes);
}

export function writesNeeded(sizes: Pick<SetSizes, "w" | "extra">): number {
  return withExtra(sizes.w, sizes);
}

/** For both phases of Paxos, and for a `strong` read. W is at least a majority there, so any two of them intersect. */
export function acceptorsNeeded(sizes: Pick<SetSizes, "w" | "extra">): number {
  return writesNeeded(sizes);
}

/**
 * The size of the timestamp query quorum: L = max(R, N + 1 − min(R, W)). It intersects every write quorum W' with R +
 * W' > N, whichever W earlier writers chose, so a new timestamp is above every acknowledged one. It also intersects
 * every read quorum, so the timestamp is above every version that was ever read.
 */
export function queryQuorumSize({ n, r, w }: Sizes): number {
  return Math.max(r, n + 1 - Math.min(r, w));
}

/**
 * The minimum responses that a timestamp query accepts if it cannot get L in time. If R + W > N, later reads are
 * guaranteed to see the write, which requires all L. A weaker write, such as w=1 while nodes are down, favours
 * availability: it is ordered after what W replicas know, and otherwise only by clocks.
 */
export function queryQuorumMin({ n, r, w }: Sizes): number {
  return r + w > n ? queryQuorumSize({ n, r, w }) : Math.min(w, queryQuorumSize({ n, r, w }));
}

/** The quorum of a timestamp query of these replicas, and the `least` responses for which it may settle. */
export function querySizeOf(
  sizes: SetSizes,
  replicas: readonly NodeId[],
): { readonly replicas: readonly NodeId[]; readonly needed: number; readonly least: number } {
  const needed = withExtra(queryQuorumSize(sizes), sizes);
  return { replicas, needed, least: withExtra(queryQuorumMin(sizes), sizes) };
}

/**
 * For the attempt barrier: N − L + 1 replicas intersect the timestamp query of any other attempt. That is never more
 * than W, so those that have just stored the write suffice.
 */
export function barrierNeeded(sizes: SetSizes): number {
  return withExtra(sizes.n - queryQuorumSize(sizes) + 1, sizes);
}

/**
 * How many replicas must have a version before a read may return it. It is the maximum of:
 * - W, so that the version is as durable as an acknowledged write;
 * - N − R + 1, to intersect every later read with the same R;
 * - R, which is how many have it if all responses agree. A later read of more than N − R replicas relies on that.
 *
 * This is the write-back of Attiya, Bar-Noy and Dolev (JACM 1995), skipped when all R responses agree.
 */
export function writeBackQuorumSize({ n, r, w }: Sizes): number {
  return Math.max(w, n - r + 1, r);
}

/** The replicas that must hold a version before a read or a change feed returns it. */
export function holdersNeeded(sizes: SetSizes): number {
  return withExtra(writeBackQuorumSize(sizes), sizes);
}

/** A page of changes reads N − W + 1 logs to intersect every write quorum, and at least R to be as new as a read. */
export function logQuorumSize({ n, r, w, storedW = w }: SetSizes): number {
  return Math.max(r, n - storedW + 1);
}

export function logsNeeded(sizes: SetSizes): number {
  return withExtra(logQuorumSize(sizes), sizes);
}

/**
 * How many of a replica's N − 1 peers together have everything that the replica acknowledged. A write acknowledged by W
 * replicas, including this one, is on W − 1 of the others, so any N − W + 1 of them include one that has it. With W =
 * 1, all of the others may be missing it.
 */
export function recoveryQuorum({ n, w }: Pick<Sizes, "n" | "w">): number {
  return n - w + 1;
}

/** The peers from which a replica restores a damaged record. With W=1, it settles for all of them. */
export function peersNeeded(sizes: SetSizes): number {
  const { n, storedW: w = sizes.w } = sizes;
  return withExtra(Math.min(recoveryQuorum({ n, w }), n - 1), sizes);
}
