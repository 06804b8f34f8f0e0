import type { ClusterConfig } from "../../../core/layout/cluster-config.ts";
import type { Clock } from "../../../ports/clock.ts";
import type { ClientLoad } from "../../background/client-load.ts";
import { Pacer, type StepCost } from "../../background/pacer.ts";
import type { Worker } from "../../background/worker.ts";

/** A smaller page gets a shorter pause, because the time that it took was network latency, not load. */
const FULL_PAGE_BYTES = 16 * 1024;

export interface TransferPaceOptions {
  readonly resyncBytesPerSecond: number;
}

export interface TransferPaceModules {
  readonly clientLoad: Pick<ClientLoad, "checkBusy">;
  readonly clock: Clock;
  readonly clusterConfig: () => ClusterConfig;
}

/**
 * Paces the pages of a resync, an inbound transfer or a handoff cleanup. The limit in bytes per second is that of the
 * cluster configuration, or else the node's option. While clients are busy, the pacer also pauses after each page.
 * `canWait` marks work that restores no redundancy, such as a cleanup, and makes those pauses longer.
 */
export function transferPacer(
  worker: Worker,
  { resyncBytesPerSecond, canWait = false }: TransferPaceOptions & { readonly canWait?: boolean },
  { clientLoad, clusterConfig }: TransferPaceModules,
): Pacer {
  const perSecond = (): number => clusterConfig().transferLimit ?? resyncBytesPerSecond;
  // To the pacer, urgent means no pauses while clients are idle. That holds for work with `canWait` too.
  return new Pacer(worker, { canWait, clientLoad, isUrgent: () => true, perSecond });
}

/**
 * What a page costs the pacer.
 *
 * @param readBytes the size of the page, which decides how much of the pause for busy clients applies
 * @param sentBytes what counts towards the rate limit: 0 if the source only confirmed a digest
 */
export function pageCost(readBytes: number, sentBytes = readBytes): StepCost {
  return { units: sentBytes, weight: Math.min(1, readBytes / FULL_PAGE_BYTES) };
}
