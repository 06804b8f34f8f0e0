import { setTimeout as sleep } from "node:timers/promises";
import { messageOf } from "../../core/errors.ts";
import { changedNetwork, type DevNetwork } from "../../core/membership/dev-network.ts";
import { DEV_START_MS_MAX, type DevAction, type DevNodeView } from "../../ports/dev-nodes.ts";
import { startedByHand } from "./dev-node.ts";
import { type DevRequest, type FromNode, type NetworkRequest } from "./messages.ts";
import { NetworkControl } from "./network-control.ts";
import type { Ending, NodeProcess } from "./node-process.ts";
import { occupiedOf } from "./occupied.ts";
import { notifyAll, type SupervisedNode } from "./supervised-node.ts";

/** How long a node that requests its own kill or pause may take to respond to its client. */
const RESPONSE_TIMEOUT_MS = 1_000;

/** The prefix of the log line that says why a node did not start. Other lines follow it. */
const ERROR = "kv: ";

/** The state of a node after each action. */
const GOALS: Readonly<Record<DevAction, DevNodeView["state"]>> = {
  kill: "ended",
  pause: "paused",
  resume: "running",
  start: "running",
};

/** A change in a node's state, or of the network. */
export type DevEvent =
  | { readonly kind: "ended"; readonly node: SupervisedNode; readonly ending: Ending }
  | { readonly kind: "network"; readonly network: DevNetwork; readonly ids: readonly string[] }
  /** Requested through a node: by a console, a command or a test. */
  | { readonly kind: DevAction; readonly node: SupervisedNode };

/** Carries out the consoles' control requests, and sends every node the state of all nodes. */
export class DevControl {
  readonly #nodes: readonly SupervisedNode[];
  readonly #report: (event: DevEvent) => Promise<void>;
  readonly #network: NetworkControl;
  readonly #killed = new WeakSet<NodeProcess>();
  /** Processes whose exit has been reported. */
  readonly #over = new WeakSet<NodeProcess>();
  /** Serialises the actions, so that no node is started twice. */
  #queue: Promise<unknown> = Promise.resolve();
  #isClosed = false;
  #onResponded: (by: NodeProcess, id: number) => void = () => {};
  #noneLeft: () => void = () => {};
  #fail: (error: unknown) => void = () => {};

  constructor(nodes: readonly SupervisedNode[], report: (event: DevEvent) => Promise<void>) {
    this.#nodes = nodes;
    this.#report = report;
    this.#network = new NetworkControl(nodes);
  }

  /** Resolves when no node is left. */
  async run(): Promise<void> {
    const noneLeft = new Promise<void>((resolve, reject) => {
      this.#noneLeft = resolve;
      this.#fail = reject;
    });
    for (const node of this.#nodes) this.#watch(node);
    return noneLeft;
  }

  /** Rejects further actions, and resolves when those in progress have finished. */
  async close(): Promise<void> {
    this.#isClosed = true;
    await this.#queue;
  }

  #watch(node: SupervisedNode): void {
    const { process } = node;
    process.onMessage((message) => this.#onMessage(node, message));
    const ended = async (): Promise<void> => {
      const ending = await process.ended;
      notifyAll(this.#nodes);
      await this.#report(
        this.#killed.has(process) ? { kind: "kill", node } : { kind: "ended", node, ending },
      );
      this.#over.add(process);
      if (this.#nodes.every((one) => this.#over.has(one.process))) this.#noneLeft();
    };
    ended().catch(this.#fail);
  }

  #onMessage(node: SupervisedNode, message: FromNode): void {
    if (message.kind === "answered") this.#onResponded(node.process, message.id);
    else if (message.kind === "applied") this.#network.onApplied(node.process, message.version);
    else if (message.kind === "ask" || message.kind === "change-network")
      void this.#serve(node, message);
  }

  async #serve(from: SupervisedNode, request: DevRequest | NetworkRequest): Promise<void> {
    const { process } = from;
    const { id, expiresAt } = request;
    try {
      if (request.kind === "ask") {
        const node = await this.#enqueue(expiresAt, () => this.#act(from, request));
        if (request.action === "start") await waitUntilServing(node.process);
      } else await this.#enqueue(expiresAt, () => this.#changeNetwork(request));
      process.send({ kind: "done", id });
    } catch (error) {
      process.send({ kind: "failed", id, why: messageOf(error) });
    }
  }

  #enqueue<T>(expiresAt: number, action: () => Promise<T>): Promise<T> {
    const done = this.#queue.then(() => {
      if (this.#isClosed) throw new Error("kv dev is stopping");
      if (Date.now() > expiresAt) throw new Error("the request has expired");
      return action();
    });
    this.#queue = done.catch(() => undefined);
    return done;
  }

  async #changeNetwork({ change }: NetworkRequest): Promise<void> {
    const ids = this.#nodes.map(({ about }) => about.id);
    const before = this.#network.network;
    const network = changedNetwork(before, change, ids);
    if (change.action !== "heal" && network.cuts.length === 0)
      throw new Error(`this would cut no link between ${ids.join(", ")}`);
    // A node that was started by hand would keep accepting its peers.
    for (const node of this.#nodes) {
      const isAffected = network.cuts.some(({ from, to }) => [from, to].includes(node.about.id));
      const reason = isAffected ? await unsupervisedReason(node) : undefined;
      if (reason !== undefined)
        throw new Error(`${reason}, and start it with \`kv dev start ${node.about.id}\``);
    }
    await this.#network.set(network);
    if (JSON.stringify(network) !== JSON.stringify(before))
      this.#report({ kind: "network", network, ids }).catch(this.#fail);
  }

  /** @throws Error with the reason why the action cannot be carried out */
  async #act(from: SupervisedNode, { action, id, node }: DevRequest): Promise<SupervisedNode> {
    const target = this.#nodes.find(({ about }) => about.id === node);
    if (target === undefined) throw new Error(`there is no '${node}'`);
    const views = this.#nodes.map(({ view }) => view);
    const reason =
      (await unsupervisedReason(target)) ?? unmetPrecondition(action, target.view, views);
    if (reason !== undefined) throw new Error(reason);
    if (target.state === GOALS[action]) {
      // It may have been paused from a terminal.
      if (action === "resume") target.resume();
      return target;
    }
    if (target === from) await this.#letRespond(from.process, id);
    await this.#change(target, action);
    notifyAll(this.#nodes);
    // A kill is reported when the process exits.
    if (action !== "kill") this.#report({ kind: action, node: target }).catch(this.#fail);
    return target;
  }

  /** Lets a node that requests its own kill or pause respond to its client first. */
  async #letRespond(process: NodeProcess, id: number): Promise<void> {
    const responded = new Promise<void>((resolve) => {
      this.#onResponded = (by, respondedId) => {
        if (by === process && respondedId === id) resolve();
      };
    });
    process.send({ kind: "done", id });
    await Promise.race([responded, sleep(RESPONSE_TIMEOUT_MS, undefined, { ref: false })]);
  }

  async #change(node: SupervisedNode, action: DevAction): Promise<void> {
    if (action === "kill") {
      this.#killed.add(node.process);
      await node.kill();
    } else if (action === "start") {
      const occupied = await occupiedOf([node.about]);
      if (occupied !== undefined) throw new Error(occupied);
      node.start();
      this.#network.sendTo(node.process);
      this.#watch(node);
    } else node[action]();
  }
}

/** Why `kv dev` cannot control a node: it was started from a terminal after its supervised process had exited. */
async function unsupervisedReason({ about, state }: SupervisedNode): Promise<string | undefined> {
  const pid = state === "ended" ? await startedByHand(about) : undefined;
  if (pid === undefined) return undefined;
  return `${about.id} was started from a terminal, as process ${pid}: stop it there`;
}

/** Waits until the node serves. @throws Error if it exits first, or takes too long */
export async function waitUntilServing(
  process: NodeProcess,
  timeoutMs: number = DEV_START_MS_MAX,
): Promise<void> {
  const ended = process.ended.then(async (ending) => {
    const lines = await process.lastLines();
    const why = lines.findLast((line) => line.startsWith(ERROR)) ?? "";
    throw new Error(`${process.about.id} ${ending}. ${why.slice(ERROR.length)}`.trim());
  });
  const late = sleep(timeoutMs, undefined, { ref: false }).then(() => {
    const { id, logFile } = process.about;
    throw new Error(`${id} is still starting after ${timeoutMs / 1_000} s: see ${logFile}`);
  });
  await Promise.race([process.serving, ended, late]);
}

/** Why the action is not possible on this node; undefined if it is possible or has no effect. */
function unmetPrecondition(
  action: DevAction,
  { node, state }: DevNodeView,
  nodes: readonly DevNodeView[],
): string | undefined {
  switch (action) {
    case "kill":
    case "pause": {
      if (state === "ended" && action === "pause") return `${node} has exited`;
      const isLast = nodes.every((other) => other.node === node || other.state !== "running");
      if (state !== "running" || !isLast) return undefined;
      return `${node} is the last running node: start or resume another one first, or stop all with Ctrl-C in the terminal of kv dev`;
    }
    case "resume":
      return state === "ended" ? `${node} has exited: start it instead` : undefined;
    case "start":
      return state === "paused" ? `${node} is paused: resume it instead` : undefined;
  }
}
