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

/** So long a node that asks for its own end may take to answer its client. */
const ANSWER_TIMEOUT_MS = 1_000;

/** Begins the line that says why a node did not start. Its log has others behind it. */
const ERROR = "kv: ";

/** What a node is when it is done. */
const GOALS: Readonly<Record<DevAction, DevNodeView["state"]>> = {
  kill: "ended",
  pause: "paused",
  resume: "running",
  start: "running",
};

/** What has become of a node. */
export type DevEvent =
  | { readonly kind: "ended"; readonly node: SupervisedNode; readonly ending: Ending }
  /** A console has asked for it. */
  | { readonly kind: DevAction; readonly node: SupervisedNode };

/** Does with the nodes what their consoles ask for, and tells each of them how all are. */
export class DevControl {
  readonly #nodes: readonly SupervisedNode[];
  readonly #tell: (event: DevEvent) => Promise<void>;
  readonly #killed = new WeakSet<NodeProcess>();
  /** Processes that have ended, and that is told. */
  readonly #over = new WeakSet<NodeProcess>();
  /** One thing is done after the other, so that no node is started twice. */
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

  /** Resolves when nothing is under way any more, and nothing else will be. */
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

  /** @throws Error with the reason why it is not done */
  async #act(
    from: SupervisedNode,
    { action, expiresAt, id, node }: DevRequest,
  ): Promise<SupervisedNode> {
    if (this.#isClosed) throw new Error("kv dev is stopping");
    if (Date.now() > expiresAt) throw new Error("it was asked for too long ago");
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
    // The end of its process is told anyway.
    if (action !== "kill") this.#tell({ kind: action, node: target }).catch(this.#fail);
    return target;
  }

  /** A node that asks for its own end or pause has to tell its client first. */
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

/** Why `kv dev` has no say in a node: somebody has started it from a terminal after its process here had ended. */
async function strangerIn({ about, state }: SupervisedNode): Promise<string | undefined> {
  const pid = state === "ended" ? await startedByHand(about) : undefined;
  if (pid === undefined) return undefined;
  return `${about.id} was started from a terminal, as process ${pid}: stop it there`;
}

/** @throws Error when the node ends instead of taking requests */
async function begun(process: NodeProcess): Promise<void> {
  const ended = process.ended.then(async (ending) => {
    const lines = await process.lastLines();
    const why = lines.findLast((line) => line.startsWith(ERROR)) ?? "";
    throw new Error(`${process.about.id} ${ending}. ${why.slice(ERROR.length)}`.trim());
  });
  const noticed = sleep(START_NOTICED_MS, undefined, { ref: false });
  await Promise.race([process.serving, ended, noticed]);
}
