import type { Traffic } from "../../node/nodes-response.ts";
import { total } from "../traffic/histogram.ts";

/** Requests a second of one node, the oldest first. */
export function ratesOf({ intervalMs, samples }: Traffic): readonly number[] {
  return samples.map(({ reads, writes }) => ((total(reads) + total(writes)) * 1_000) / intervalMs);
}
