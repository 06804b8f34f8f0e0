import type { ClusterConfig } from "../../core/layout/cluster-config.ts";
import type { Clock } from "../../ports/clock.ts";
import type { ClientLoad } from "../background/client-load.ts";
import { Pacer, type StepCost } from "../background/pacer.ts";
import type { Worker } from "../background/worker.ts";

/** A page of this size earns the full pause. The time of a nearly empty one is latency, not load. */
const FULL_PAGE_BYTES = 16 * 1024;

export interface TransferPaceOptions {
  readonly resyncBytesPerSecond: number;
}

export interface TransferPaceModules {
  readonly clientLoad: Pick<ClientLoad, "checkBusy">;
  readonly clock: Clock;
  readonly clusterConfig: () => ClusterConfig;
}

/** Paces the pages of a resync, an inbound transfer or a handoff cleanup, in bytes. */
export function transferPacer(
  worker: Worker,
  { resyncBytesPerSecond, canWait = false }: TransferPaceOptions & { readonly canWait?: boolean },
  { clientLoad, clusterConfig }: TransferPaceModules,
): Pacer {
  const perSecond = (): number => clusterConfig().transferLimit ?? resyncBytesPerSecond;
  return new Pacer(worker, { canWait, clientLoad, isUrgent: () => true, perSecond });
}

export function pageCost(readBytes: number, sentBytes = readBytes): StepCost {
  return { units: sentBytes, weight: Math.min(1, readBytes / FULL_PAGE_BYTES) };
}
