import type { Config } from "../../core/config/config.ts";
import { KvError } from "../../core/errors.ts";
import { firstClusterConfig } from "../../core/layout/cluster-config.ts";
import { payloadBytesMax } from "../../core/messages/request.ts";
import { MERGED_SIBLINGS_BYTES_MAX } from "../../core/version/siblings/successor.ts";
import { sleep, type Clock } from "../../ports/clock.ts";
import { NO_DEV } from "../../ports/dev-nodes.ts";
import type { Rng } from "../../ports/rng.ts";
import type { ServedNode } from "../../ports/served-node.ts";
import { storageErrorKind, type StorageReader } from "../../ports/storage.ts";
import type { Transport } from "../../ports/transport.ts";
import { salvageDatabase } from "../cluster/resync/salvage.ts";
import type { CheckedStorage } from "../io/level/checked-storage.ts";
import { hasDatabase, recordOwner } from "../io/level/data-directory.ts";
import { openDatabase } from "../io/level/database.ts";
import { markForSalvage } from "../io/level/salvage/salvage.ts";
import { linkCutsOf } from "../io/peer/link-cuts.ts";
import { redialledWithinMs } from "../io/peer/peer-link.ts";
import { PeerTransport } from "../io/peer/peer-transport.ts";
import { suspendAwareClock } from "../io/suspend-aware-clock.ts";
import { systemClock } from "../io/system-clock.ts";
import { systemRng } from "../io/system-rng.ts";
import { Directory } from "../replica/store/directory.ts";
import { CoordinatorNode } from "../wiring/coordinator-node.ts";
import { Node } from "../wiring/node.ts";
import type { ProcessResources } from "./resources.ts";

export interface OpenedNode {
  readonly node: ServedNode;
  /** undefined for a coordinator-only node. */
  readonly storage: CheckedStorage | undefined;
}

export async function openCoordinator(
  config: Config,
  resources: ProcessResources,
): Promise<OpenedNode & { readonly node: CoordinatorNode }> {
  const { secret, telemetry } = resources;
  const rng = systemRng();
  // This clock also counts the time for which the machine was suspended, so deadlines expire after a resume.
  const clock = suspendAwareClock(systemClock);
  const node = await CoordinatorNode.open(config, {
    backlog: resources.backlog,
    clock,
    rng,
    telemetry,
    clusterConfig: firstClusterConfig(config.peers),
    transport: transportOf(config, { clock, rng }, resources),
    mirrorLink: resources.mirrorLink,
    secret,
  });
  resources.gate?.attach(node);
  return { node, storage: undefined };
}

/** Opens a member. A database with corrupt metadata is salvaged, like one that fails to open. */
export async function openMember(
  config: Config,
  resources: ProcessResources,
  onStorageError: (error: unknown) => void,
): Promise<OpenedNode> {
  const { clusterId, data, id: nodeId } = config;
  const { telemetry, workers } = resources;
  // The member shares the limit on concurrent operations with its workers.
  const ownOperationsMax = workers && (() => workers.operationsLeft(config.operationsMax));
  const options = { ...config, ownOperationsMax, processes: workers?.processes };
  const rng = systemRng();
  const owner = `${clusterId}/${nodeId}\n`;
  const openOn = async (storage: CheckedStorage): Promise<Node> => {
    const node = await Node.open(options, {
      backlog: resources.backlog,
      clock: systemClock,
      rng,
      storage,
      telemetry,
      clusterConfig: firstClusterConfig(config.peers),
      transport: transportOf(config, { clock: systemClock, rng }, resources),
      mirrorLink: resources.mirrorLink,
      secret: resources.secret,
      listen: config.listen,
      onStorageError,
      isRepairPaused: () => !resources.dev.network.repair,
    });
    resources.gate?.attach(node);
    // Opening has checked the cluster and node id that are stored in the database. Record them in a file too, so that a
    // salvage still knows whose database this is if that entry is corrupt.
    await recordOwner(data, owner).catch((err: unknown) =>
      telemetry.log.warn({ err }, "the owner of the database could not be recorded"),
    );
    return node;
  };
  const modules = {
    telemetry,
    onDamage: onStorageError,
    copyRecords: salvageDatabase,
    ownership: (storage: StorageReader) => Directory.ownership({ clusterId, nodeId }, storage),
  };
  // A new node that lists only itself may be the replacement of a member. The others then dial it, which stops it from
  // serving as a cluster of its own. Without a secret, it is a node for development.
  const mayBeClaimed =
    config.peers.length === 1 &&
    resources.secret.accepted[0] !== undefined &&
    !(await hasDatabase(data).catch(() => true));
  const storage = await openDatabase({ ...config, owner }, modules);
  try {
    const node = await openOn(storage);
    if (mayBeClaimed) await sleep(systemClock, redialledWithinMs(config));
    return { storage, node };
  } catch (error) {
    await storage.close();
    if (!isDamage(error)) throw error;
    telemetry.log.error({ err: error }, "the database is damaged; it is being salvaged");
  }
  await markForSalvage(data);
  const salvaged = await openDatabase({ ...config, owner }, modules);
  return { storage: salvaged, node: await openOn(salvaged) };
}

function isDamage(error: unknown): boolean {
  if (error instanceof KvError) return error.code === "directory-damaged";
  return storageErrorKind(error) === "corruption";
}

function transportOf(
  config: Config,
  { clock, rng }: { readonly clock: Clock; readonly rng: Rng },
  { backlog, dev, secret, telemetry, certificates, gate }: ProcessResources,
): Transport {
  const cuts = dev === NO_DEV ? undefined : linkCutsOf(dev, config.id);
  const transport = new PeerTransport(
    {
      ...config,
      identity: { id: config.id, clusterId: config.clusterId, secret },
      address: config.role === "member" ? config.peerListen : undefined,
      payloadBytesMax: payloadBytesMax(MERGED_SIBLINGS_BYTES_MAX),
    },
    { backlog, clock, cuts, rng, telemetry, certificates, gate },
  );
  telemetry.onScrape(() => transport.showState());
  return transport;
}
