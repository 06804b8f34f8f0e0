import { setTimeout as sleep } from "node:timers/promises";
import { messageOf } from "../../core/errors.ts";
import type { DevAction, DevNodeView } from "../../ports/dev-nodes.ts";
import { startedByHand } from "./dev-node.ts";
import { START_NOTICED_MS } from "./messages.ts";
import type { DevRequest, FromNode } from "./messages.ts";
import type { Ending, NodeProcess } from "./node-process.ts";
import { unmetPrecondition } from "./precondition.ts";
import { occupiedOf } from "./occupied.ts";
import { notifyAll } from "./supervised-node.ts";
import type { SupervisedNode } from "./supervised-node.ts";

/** How long a node that requests its own kill or pause may take to respond to its client. */
const ANSWER_TIMEOUT_MS = 1_000;

/** The prefix of the log line that says why a node did not start. Other lines follow it. */
const ERROR = "kv: ";

/** The state of a node after each action. */
const GOALS: Readonly<Record<DevAction, DevNodeView["state"]>> = {
  kill: "ended",
  pause: "paused",
  resume: "running",
  start: "running",
};

/** A change in a node's state. */
export type DevEvent =
  | { readonly kind: "ended"; readonly node: SupervisedNode; readonly ending: Ending }
  /** Requested through a console. */
  | { readonly kind: DevAction; readonly node: SupervisedNode };

/** Carries out the consoles' control requests, and sends every node the state of all nodes. */
export class DevControl {
  readonly #nodes: readonly SupervisedNode[];
  readonly #tell: (event: DevEvent) => Promise<void>;
  readonly #killed = new WeakSet<NodeProcess>();
  /** Processes whose exit has been reported. */
  readonly #over = new WeakSet<NodeProcess>();
  /** Serialises the actions, so that no node is started twice. */
  #turn: Promise<unknown> = Promise.resolve();
  #isClosed = false;
  #answered: (by: NodeProcess, id: number) => void = () => {};
  #noneLeft: () => void = () => {};
  #fail: (error: unknown) => void = () => {};

  constructor(nodes: readonly SupervisedNode[], tell: (event: DevEvent) => Promise<void>) {
    this.#nodes = nodes;
    this.#tell = tell;
  }

  /** Resolves when no node is left. */
  async run(): Promise<void> {
    const noneLeft = new Promise<void>((resolve, reject) => {
      this.#noneLeft = resolve;
      this.#fail = reject;
    });
    for (const node of this.#nodes) this.#follow(node);
    return noneLeft;
  }

  /** Rejects further actions, and resolves when those in progress have finished. */
  async close(): Promise<void> {
    this.#isClosed = true;
    await this.#turn;
  }

  #follow(node: SupervisedNode): void {
    const { process } = node;
    process.onMessage((message) => this.#heard(node, message));
    const ended = async (): Promise<void> => {
      const ending = await process.ended;
      notifyAll(this.#nodes);
      await this.#tell(
        this.#killed.has(process) ? { kind: "kill", node } : { kind: "ended", node, ending },
      );
      this.#over.add(process);
      if (this.#nodes.every((one) => this.#over.has(one.process))) this.#noneLeft();
    };
    ended().catch(this.#fail);
  }

  #heard(node: SupervisedNode, message: FromNode): void {
    if (message.kind === "answered") this.#answered(node.process, message.id);
    else if (message.kind === "ask") void this.#serve(node, message);
  }

  async #serve(from: SupervisedNode, ask: DevRequest): Promise<void> {
    const { process } = from;
    const { id, action } = ask;
    try {
      const done = this.#turn.then(() => this.#act(from, ask));
      this.#turn = done.catch(() => undefined);
      const node = await done;
      if (action === "start") await begun(node.process);
      process.tell({ kind: "done", id });
    } catch (error) {
      process.tell({ kind: "failed", id, why: messageOf(error) });
    }
  }

  /** @throws Error with the reason why the action cannot be carried out */
  async #act(
    from: SupervisedNode,
    { action, expiresAt, id, node }: DevRequest,
  ): Promise<SupervisedNode> {
    if (this.#isClosed) throw new Error("kv dev is stopping");
    if (Date.now() > expiresAt) throw new Error("the request has expired");
    const target = this.#nodes.find(({ about }) => about.id === node);
    if (target === undefined) throw new Error(`there is no '${node}'`);
    const views = this.#nodes.map(({ view }) => view);
    const objection = (await strangerIn(target)) ?? unmetPrecondition(action, target.view, views);
    if (objection !== undefined) throw new Error(objection);
    if (target.state === GOALS[action]) {
      // It may have been paused from a terminal.
      if (action === "resume") target.resume();
      return target;
    }
    if (target === from) await this.#agree(from.process, id);
    await this.#change(target, action);
    notifyAll(this.#nodes);
    // A kill is reported when the process exits.
    if (action !== "kill") this.#tell({ kind: action, node: target }).catch(this.#fail);
    return target;
  }

  /** Lets a node that requests its own kill or pause respond to its client first. */
  async #agree(process: NodeProcess, id: number): Promise<void> {
    const answered = new Promise<void>((resolve) => {
      this.#answered = (by, answeredId) => {
        if (by === process && answeredId === id) resolve();
      };
    });
    process.tell({ kind: "done", id });
    await Promise.race([answered, sleep(ANSWER_TIMEOUT_MS, undefined, { ref: false })]);
  }

  async #change(node: SupervisedNode, action: DevAction): Promise<void> {
    if (action === "kill") {
      this.#killed.add(node.process);
      await node.kill();
    } else if (action === "start") {
      const occupied = await occupiedOf([node.about]);
      if (occupied !== undefined) throw new Error(occupied);
      await node.startAgain();
      this.#follow(node);
    } else node[action]();
  }
}

/** Why `kv dev` cannot control a node: it was started from a terminal after its supervised process had exited. */
async function strangerIn({ about, state }: SupervisedNode): Promise<string | undefined> {
  const pid = state === "ended" ? await startedByHand(about) : undefined;
  if (pid === undefined) return undefined;
  return `${about.id} was started from a terminal, as process ${pid}: stop it there`;
}

/** Waits until the node serves, at most START_NOTICED_MS. @throws Error if it exits first */
async function begun(process: NodeProcess): Promise<void> {
  const ended = process.ended.then(async (ending) => {
    const lines = await process.lastLines();
    const why = lines.findLast((line) => line.startsWith(ERROR)) ?? "";
    throw new Error(`${process.about.id} ${ending}. ${why.slice(ERROR.length)}`.trim());
  });
  const noticed = sleep(START_NOTICED_MS, undefined, { ref: false });
  await Promise.race([process.serving, ended, noticed]);
}
