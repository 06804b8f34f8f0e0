import { sleep } from "../../ports/clock.ts";
import { NO_DEV } from "../../ports/dev-nodes.ts";
import { ClusterUsers } from "../http/access/cluster-users.ts";
import { MemberChannel } from "../http/workers/member-channel.ts";
import { closeInheritedDatabaseFiles } from "../io/files/open-files.ts";
import { systemClock } from "../io/system-clock.ts";
import { liveView } from "../wiring/live-view.ts";
import { openApi, drainRequests, accessOf } from "./client-port.ts";
import { openCoordinator } from "./open-node.ts";
import { openResources } from "./resources.ts";

const READY_POLL_MS = 20;
const WORKER_WARNING_MS = 60_000;

/**
 * Runs this process as a worker of the member that started it: a coordinator-only node without a port of its own.
 * It first closes the LevelDB files that it has inherited, which would keep their disk space after deletion.
 * Resolves when the member has stopped it. See docs/design/018-workers.md.
 */
export async function runWorker(terminated: AbortSignal): Promise<void> {
  closeInheritedDatabaseFiles();
  const channel = await MemberChannel.open();
  const { config: memberConfig, id, processes, relay } = channel.start;
  const config = { ...memberConfig, id, ownMember: memberConfig.id, processes };
  const resources = { ...(await openResources(memberConfig, channel)), dev: NO_DEV };
  const { appliedFiles, diagnostics, telemetry } = resources;
  const { node } = await openCoordinator(config, resources);
  const clusterUsers = new ClusterUsers(undefined, { ...resources, node, log: undefined });
  let draining = false;
  const view = liveView(config, {
    access: () => accessOf(config, resources, clusterUsers),
    isDamaged: () => false,
    isDraining: () => draining,
    node,
  });
  // Only the member has the initial users, so it gets all requests until the cluster has stored them.
  const knowsUsers = (): boolean =>
    config.initialUsers === undefined || view.access.users !== undefined;
  const member = { relay, canCoordinate: () => node.canCoordinate && knowsUsers() };
  const api = await openApi(config, { clusterUsers, node, view }, { ...resources, member });
  const stopRequested = channel.serve({
    api,
    appliedFiles,
    hotKeys: diagnostics.hotKeys,
    segmentsOf: (bucket) => view.bucket(bucket)?.partitionSegments,
    telemetry,
    onStopAnnounced: () => (draining = true),
  });
  // A worker reports that it is ready only once it can coordinate, and has polled the mirrors (as in `main.ts`).
  const late = systemClock.after(WORKER_WARNING_MS, () =>
    telemetry.log.warn({}, "a worker is not ready: check that it reaches the members in --peers"),
  );
  while (!node.canCoordinate) await sleep(systemClock, READY_POLL_MS);
  await node.sourcesChecked();
  late.cancel();
  await channel.send({ kind: "ready" });
  // On SIGTERM a worker only tells its member, which decides when it stops.
  const report = (): void => void channel.send({ kind: "terminated" });
  if (terminated.aborted) report();
  else terminated.addEventListener("abort", report);
  await stopRequested;
  draining = true;
  await drainRequests(config, { api, node }, telemetry);
  await node.close();
  await telemetry.tracer?.close();
  // The response to the stop request, with this worker's final metrics.
  await channel.send({ kind: "response", totals: telemetry.totals() });
}
