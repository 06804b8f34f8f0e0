import { randomBytes } from "node:crypto";
import { mkdtemp, rm } from "node:fs/promises";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { parseAddress } from "../../../src/core/address.ts";
import { flagOf, type OptionName } from "../../../src/core/config/config.ts";
import { isLoopback, UNUSED_BY_COORDINATORS } from "../../../src/core/config/parse-config.ts";
import { kvMain, mutantFlags } from "../build-of.ts";
import { ClusterNode } from "./cluster-node.ts";
import { freePorts } from "./free-ports.ts";
import { folderPrefix } from "./leftovers.ts";
import { waitFor } from "./real-kv.ts";

const CONNECTED_TIMEOUT_MS = 30_000;
const POLL_MS = 50;
/** Nothing listens there. */
const NOWHERE = "127.0.0.1:1";

export interface ClusterOptions {
  readonly nodes: number;
  /** Members that do not start with the others. `startCluster` then waits for no node. */
  readonly absent?: readonly string[];
  /** Extra nodes that know the members but have not joined. The test starts and adds them. */
  readonly joiners?: number;
  /**
   * Coordinator-only nodes: c1, c2, … The test starts them. They run on loopback and connect to the
   * others directly.
   */
  readonly coordinators?: number;
  /** Options for every node to which they apply, by their names in the option table. */
  readonly nodeOptions?: Readonly<Partial<Record<OptionName, string>>>;
  /** The first of consecutive ports, two for each node. Default: random free ports. */
  readonly port?: number;
  /** Environment variables for one node. */
  readonly nodeEnv?: (id: string) => Readonly<Record<string, string>>;
  /** Command before `node`, e.g. `faketime("+60s")`. */
  readonly wrap?: (id: string) => readonly string[];
  /** Runs this mutant instead of the normal build. */
  readonly mutant?: string | undefined;
  /**
   * The script to run as `kv` at a node's next start instead of the current build, e.g. a previous
   * release.
   */
  readonly main?: ((id: string) => string) | undefined;
  /** Additional flags for `node` itself. */
  readonly execArgv?: readonly string[];
  /** Where a node listens, instead of loopback. */
  readonly host?: (id: string) => string;
  /** The host name under which peers know a node, instead of its IP address. */
  readonly peerHostName?: (id: string) => string;
  /** The address that one node dials to reach another, instead of the other's listen address. */
  readonly dial?: (from: string, to: string, address: string) => string;
  /** A node's data directory. Default: inside the cluster's directory. */
  readonly data?: (id: string) => string | undefined;
}

export interface Cluster extends AsyncDisposable {
  /** By id: n1, n2, …, with the joiners last. */
  readonly nodes: Readonly<Record<string, ClusterNode>>;
  /** @throws if no node has this id */
  node(id: string): ClusterNode;
  /** Client URLs of the members. */
  readonly urls: readonly string[];
  readonly folder: string;
  /** Starts stopped members and resumes paused ones. Resolves when all are ready and connected. */
  recoverNodes(): Promise<void>;
  /** Stops all processes and removes their files. */
  stop(): Promise<void>;
}

/** Starts real processes on loopback. Resolves when all are ready and connected with each other. */
export async function startCluster(options: ClusterOptions): Promise<Cluster> {
  const folder = await mkdtemp(folderPrefix("test"));
  const nodes = await planNodes(folder, options);
  const members = nodes.slice(0, options.nodes);
  const recoverNodes = async (): Promise<void> => {
    for (const node of members) {
      if (node.running) node.resume();
      else node.start();
    }
    await Promise.all(members.map((node) => node.waitReady()));
    // With users, the status needs a token.
    const { initialUsers, users } = options.nodeOptions ?? {};
    if ((users ?? initialUsers) === undefined) await Promise.all(members.map(waitConnected));
  };
  const stop = async (): Promise<void> => {
    await Promise.all(nodes.map((node) => node.stop()));
    await rm(folder, { recursive: true, force: true });
  };
  try {
    const { absent } = options;
    if (absent === undefined) await recoverNodes();
    else for (const node of members) if (!absent.includes(node.id)) node.start();
  } catch (error) {
    await stop();
    throw error;
  }
  return {
    nodes: Object.fromEntries(nodes.map((node) => [node.id, node])),
    node(id) {
      const found = nodes.find((node) => node.id === id);
      if (found === undefined) throw new Error(`there is no node ${id}`);
      return found;
    },
    urls: members.map(({ url }) => url),
    folder,
    recoverNodes,
    stop,
    [Symbol.asyncDispose]: stop,
  };
}

async function planNodes(folder: string, options: ClusterOptions): Promise<readonly ClusterNode[]> {
  const count = options.nodes + (options.joiners ?? 0);
  const coordinators = Array.from({ length: options.coordinators ?? 0 }, (_, i) => `c${i + 1}`);
  const ids = [...Array.from({ length: count }, (_, index) => `n${index + 1}`), ...coordinators];
  const members = new Set(ids.slice(0, options.nodes));
  const { port } = options;
  const ports =
    port === undefined
      ? await freePorts(2 * ids.length)
      : Array.from({ length: 2 * ids.length }, (_, at) => port + at);
  const addresses = new Map(
    ids.map((id, index) => {
      const host = (coordinators.includes(id) ? undefined : options.host?.(id)) ?? "127.0.0.1";
      return [
        id,
        { client: `${host}:${ports[2 * index]}`, peer: `${host}:${ports[2 * index + 1]}` },
      ];
    }),
  );
  const peersOf = (from: string): string =>
    [...addresses]
      .filter(([id]) => (id === from && !coordinators.includes(id)) || members.has(id))
      .map(([id, address]) => {
        const peer = address.peer.replace(/^[^:]+/, (host) => options.peerHostName?.(id) ?? host);
        // A node advertises the address in its own entry, which must not let peers bypass what
        // `dial` puts in between.
        const own = options.dial === undefined ? peer : NOWHERE;
        const dial = coordinators.includes(from) ? undefined : options.dial;
        const reached = id === from ? own : (dial?.(from, id, peer) ?? peer);
        return `${id}=${reached}`;
      })
      .join(",");
  const secret = randomBytes(16).toString("hex");
  const built = kvMain(options.mutant);
  return [...addresses].map(([id, { client, peer }]) => {
    const data = options.data?.(id) ?? join(folder, id);
    const nodeOptions: Partial<Record<OptionName, string>> = {
      id,
      listen: client,
      ...(coordinators.includes(id) ? { role: "coordinator" } : { peerListen: peer, data }),
      peers: peersOf(id),
      clusterId: "test",
      ...options.nodeOptions,
    };
    if (coordinators.includes(id)) {
      for (const name of UNUSED_BY_COORDINATORS) delete nodeOptions[name];
    }
    // A new node that is alone first waits for this long, times 20, in case other members dial it.
    const quickStart = ids.length === 1 && { KV_PEER_RECONNECT_DELAY_MS: "5" };
    const env: Record<string, string> = {
      KV_SECRET: secret,
      ...quickStart,
      ...options.nodeEnv?.(id),
    };
    const hasUsers =
      nodeOptions.users ?? nodeOptions.initialUsers ?? env["KV_USERS"] ?? env["KV_INITIAL_USERS"];
    // Not a flag, which the releases that lack it would reject.
    if (hasUsers === undefined && !isLoopback(parseAddress(client)))
      env["KV_ALLOW_ANONYMOUS"] ??= "true";
    return new ClusterNode({
      id,
      url: `${env["KV_TLS_CERT"] === undefined ? "http" : "https"}://${client}`,
      data,
      flags: Object.entries(nodeOptions).flatMap(([name, text]) => [
        flagOf(name as OptionName),
        text,
      ]),
      env,
      wrap: (coordinators.includes(id) ? undefined : options.wrap?.(id)) ?? [],
      main: () => (coordinators.includes(id) ? undefined : options.main?.(id)) ?? built,
      execArgv: [...mutantFlags(options.mutant), ...(options.execArgv ?? [])],
      logFile: join(folder, `${id}.log`),
    });
  });
}

export interface MemberView {
  readonly id: string;
  readonly state: string;
  readonly peerAddress: string;
}

/** What a node reports about the members of its cluster. */
export async function membersOf({ url }: ClusterNode): Promise<readonly MemberView[]> {
  // A keep-alive connection would affect tests that count a node's sockets.
  const response = await fetch(`${url}/v1/cluster`, { headers: { connection: "close" } });
  const { members } = (await response.json()) as { members: MemberView[] };
  return members;
}

/** Where other nodes reach this one, which may still be starting. */
export async function peerAddressOf(node: ClusterNode): Promise<string> {
  const known = await waitFor(`${node.id} to report its peer address`, () =>
    membersOf(node).catch(() => undefined),
  );
  const own = known.find(({ id }) => id === node.id);
  if (own === undefined) throw new Error(`${node.id} is missing from its own member list`);
  return own.peerAddress;
}

/** Only the states of the members, by id. */
export async function memberStates(node: ClusterNode): Promise<ReadonlyMap<string, string>> {
  return new Map((await membersOf(node)).map(({ id, state }) => [id, state]));
}

/** Polls /v1/cluster until no member is unreachable. */
export async function waitConnected(node: ClusterNode): Promise<void> {
  const deadline = performance.now() + CONNECTED_TIMEOUT_MS;
  for (;;) {
    const states = await memberStates(node);
    const missing = [...states].filter(([, state]) => state === "unreachable").map(([id]) => id);
    if (missing.length === 0) return;
    if (performance.now() > deadline) {
      throw new Error(
        `${node.id} does not reach ${missing.join(", ")}\n${node.log().slice(-4_000)}`,
      );
    }
    await sleep(POLL_MS);
  }
}
