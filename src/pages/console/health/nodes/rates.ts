import type { Traffic } from "../../node/nodes-response.ts";
import { total } from "../traffic/histogram.ts";

/** The request rates of one node, per second, oldest first. */
export function ratesOf({ intervalMs, samples }: Traffic): readonly number[] {
  return samples.map(({ reads, writes }) => ((total(reads) + total(writes)) * 1_000) / intervalMs);
}
