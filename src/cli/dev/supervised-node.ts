import type { DevNodeView } from "../../ports/dev-nodes.ts";
import type { DevNode } from "./dev-node.ts";
import { NodeProcess, type NodeProcessOptions } from "./node-process.ts";

/** A node of `kv dev`, across restarts of its process. */
export class SupervisedNode {
  readonly about: DevNode;
  readonly #options: NodeProcessOptions;
  #process: NodeProcess;
  #isPaused = false;

  private constructor(about: DevNode, options: NodeProcessOptions, process: NodeProcess) {
    this.about = about;
    this.#options = options;
    this.#process = process;
  }

  static async start(about: DevNode, options: NodeProcessOptions): Promise<SupervisedNode> {
    return new SupervisedNode(about, options, await NodeProcess.start(about, options));
  }

  /** The most recent process. */
  get process(): NodeProcess {
    return this.#process;
  }

  get state(): DevNodeView["state"] {
    if (!this.#process.running) return "ended";
    return this.#isPaused ? "paused" : "running";
  }

  get view(): DevNodeView {
    const { id, url } = this.about;
    return { node: id, url, state: this.state };
  }

  async kill(): Promise<void> {
    this.#process.signal("SIGKILL");
    await this.#process.ended;
  }

  pause(): void {
    this.#process.signal("SIGSTOP");
    this.#isPaused = true;
  }

  resume(): void {
    this.#process.signal("SIGCONT");
    this.#isPaused = false;
  }

  /** Only after its process has ended. The variables apply to this start alone. */
  async startAgain(variables: Readonly<Record<string, string>> = {}): Promise<void> {
    const env = (id: string): Record<string, string> => ({
      ...this.#options.env?.(id),
      ...variables,
    });
    this.#process = await NodeProcess.start(this.about, { ...this.#options, env });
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
