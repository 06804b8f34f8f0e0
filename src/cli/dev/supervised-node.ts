import { statSync } from "node:fs";
import process from "node:process";
import { assert } from "../../core/assert.ts";
import { variableOf, type OptionName } from "../../core/config/config.ts";
import { UNUSED_BY_COORDINATORS } from "../../core/config/parse-config.ts";
import type { DevNodeView } from "../../ports/dev-nodes.ts";
import { exitText, LocalNode, type StartOptions } from "../../test-bench/nemesis/local-node.ts";
import { removePid, writePid, type DevNode } from "./dev-node.ts";
import { NodeProcess } from "./node-process.ts";

export interface NodeProcessOptions {
  readonly mainFile: string;
  /** Logs go to stderr instead of files. */
  readonly verbose: boolean;
  /** Additional flags for `node` itself. */
  readonly execArgv?: readonly string[];
  /** Additional environment variables for a node. */
  readonly env?: (id: string) => Readonly<Record<string, string>>;
}

/** A node of `kv dev`, or of the temporary cluster of `kv test`. */
export class SupervisedNode extends LocalNode {
  readonly about: DevNode;
  /** Called after each start. */
  onStart: () => void = () => {};
  readonly #options: NodeProcessOptions;
  #process: NodeProcess | undefined;
  #isPaused = false;

  constructor(about: DevNode, options: NodeProcessOptions) {
    super(about);
    this.about = about;
    this.#options = options;
  }

  get data(): string {
    assert(this.about.member !== undefined, "only a member's data directory is used");
    return this.about.member.dataFolder;
  }

  /** The most recent process. */
  get process(): NodeProcess {
    assert(this.#process !== undefined, "a cluster starts its nodes when it is created");
    return this.#process;
  }

  get state(): DevNodeView["state"] {
    if (!this.running) return "ended";
    return this.#isPaused ? "paused" : "running";
  }

  get view(): DevNodeView {
    return { node: this.id, url: this.url, state: this.state };
  }

  start({ env: variables }: StartOptions = {}): void {
    const { about } = this;
    const { mainFile, verbose, execArgv = [], env } = this.#options;
    const logBegin = statSync(about.logFile, { throwIfNoEntry: false })?.size ?? 0;
    const child = this.spawn({
      program: process.execPath,
      args: [...process.execArgv, ...execArgv, mainFile, "serve", "--config", about.configFile],
      env: { ...environment(about), ...env?.(about.id), ...variables },
      verbose,
      cleanUp: (pid) => removePid(about, pid),
    });
    this.#process = new NodeProcess(about, child, this.ended().then(exitText), logBegin);
    this.#isPaused = false;
    if (child.pid !== undefined) writePid(about, child.pid);
    this.onStart();
  }

  override pause(): void {
    super.pause();
    this.#isPaused = true;
  }

  override resume(): void {
    super.resume();
    this.#isPaused = false;
  }
}

/** Sends the state of all nodes to each running node. A paused node would only queue it, and gets the newest on resume. */
export function notifyAll(nodes: readonly SupervisedNode[]): void {
  const views = nodes.map(({ view }) => view);
  for (const { process, state } of nodes) {
    if (state === "running") process.send({ kind: "nodes", nodes: views });
  }
}

/** Options that each node's own file sets. */
const OWN: readonly OptionName[] = [
  "id",
  "role",
  "listen",
  "peerListen",
  "peers",
  "data",
  "clusterId",
  "secret",
  "secretFile",
  "secretFormer",
  "secretFormerFile",
  "tlsCert",
  "tlsKey",
  "tlsCa",
  "tlsClients",
  "proxiedCertificates",
  "tlsOptional",
  "users",
  "initialUsers",
  "pidFile",
];

/**
 * The environment without variables that would override the node's config file, or that a coordinator-only node rejects. Others stay:
 * `KV_LOG_LEVEL=debug kv dev` works.
 */
function environment({ member }: DevNode): Record<string, string | undefined> {
  const unused = member === undefined ? UNUSED_BY_COORDINATORS : [];
  const dropped = [...OWN, ...unused].map(variableOf);
  const kept = Object.entries(process.env).filter(([name]) => !dropped.includes(name));
  return Object.fromEntries(kept);
}
