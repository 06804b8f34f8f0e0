/**
 * Updates the estimate of how far a peer's monotonic clock is ahead of this node's.
 *
 * The peer read its clock between `sentAt` and `respondedAt`, which bounds the offset on both sides. The estimate moves
 * only as far as those bounds demand. So a slow heartbeat does not spoil it, but a restart or a drift corrects it.
 */
export function nextMonotonicOffsetMs(
  previousMs: number | undefined,
  { reading, sentAt, respondedAt }: { reading: number; sentAt: number; respondedAt: number },
): number {
  const lowestMs = reading - respondedAt;
  return Math.min(Math.max(previousMs ?? lowestMs, lowestMs), reading - sentAt);
}
