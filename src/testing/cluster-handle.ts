import { Buffer } from "node:buffer";
import { checkNames, isTextOrBytes, shown } from "../client/arguments.ts";
import type { KvClient, KvError } from "../client/client.ts";
import { checkNoMore, checkNone, groupsOf, idOf, lossOf, MS_MAX, msOf } from "./arguments.ts";
import type { Cluster, LossOptions, ReplicasOptions } from "./cluster-api.ts";
import type { Method, SendCommand } from "./commands.ts";
import type { MemoryCluster, Roster } from "./memory-cluster.ts";

const ENCODINGS = ["utf8", "hex", "base64"];

/** The application's copy of the client. */
interface ClientModule {
  readonly KvClient: typeof KvClient;
  readonly KvError: typeof KvError;
}

type NodeMethod =
  | "stopNode"
  | "wipeNode"
  | "startNode"
  | "pauseNode"
  | "resumeNode"
  | "removeNode"
  | "isolate";

/** The application's side of a test cluster of either kind: it checks the calls, and sends them one at a time. */
export class ClusterHandle {
  readonly #send: SendCommand;
  readonly #module: ClientModule;
  readonly #clients: KvClient[] = [];
  #roster: Roster = { urls: new Map(), nodes: [] };
  #last: Promise<unknown> = Promise.resolve();

  constructor(send: SendCommand, module: ClientModule) {
    this.#send = send;
    this.#module = module;
  }

  /** Its methods do not use `this`, so a test can destructure it. */
  async open(): Promise<Cluster> {
    await this.run("open");
    const endpoints = [...this.#roster.urls.values()];
    const nodeClients = new Map<string, KvClient>();
    const nodes = (): string[] => [...this.#roster.nodes];
    return {
      endpoints,
      get nodes() {
        return nodes();
      },
      client: this.#newClient({ endpoints }),
      clientOf: (id, ...surplus: unknown[]) => {
        checkNoMore("clientOf", surplus, "pass endpointOf(id) to a KvClient of your own");
        return nodeClients.getOrInsertComputed(this.#urlOf("clientOf", id), (url) =>
          this.#newClient({ endpoints: [url], attemptsMax: 1 }),
        );
      },
      endpointOf: (id) => this.#urlOf("endpointOf", id),
      ...this.#nodeMethods(),
      ...this.#networkMethods(),
      advanceTime: async (ms, ...surplus: unknown[]) => {
        checkNoMore("advanceTime", surplus);
        await this.run("advanceTime", msOf("advanceTime", ms));
      },
      recover: this.withoutArguments("recover"),
      converge: this.withoutArguments("converge"),
      replicas: (key, options = {}) => this.#replicas(key, options),
    };
  }

  run<M extends Method>(
    method: M,
    ...parameters: Parameters<MemoryCluster[M]>
  ): Promise<Awaited<ReturnType<MemoryCluster[M]>>> {
    const result = this.#last.then(async () => {
      const response = await this.#send({ method, parameters });
      this.#roster = response.roster ?? this.#roster;
      if ("code" in response) throw new this.#module.KvError(response.code, response.detail);
      return response.result;
    });
    this.#last = result.catch(() => {});
    return result as Promise<Awaited<ReturnType<MemoryCluster[M]>>>;
  }

  withoutArguments(
    method: "converge" | "heal" | "recover" | "reset",
    advice?: string,
  ): () => Promise<void> {
    return async (...given: unknown[]) => {
      checkNone(method, given, advice);
      await this.run(method);
    };
  }

  async closeClients(): Promise<void> {
    await Promise.all(this.#clients.map((client) => client.close()));
  }

  #nodeMethods(): Pick<
    Cluster,
    Exclude<NodeMethod, "isolate"> | "addNode" | "cutPower" | "setClockOffset"
  > {
    return {
      stopNode: this.#ofOneNode("stopNode", "to lose data, call cutPower or wipeNode"),
      wipeNode: this.#ofOneNode("wipeNode"),
      startNode: this.#ofOneNode("startNode"),
      pauseNode: this.#ofOneNode("pauseNode"),
      resumeNode: this.#ofOneNode("resumeNode"),
      removeNode: this.#ofOneNode("removeNode"),
      addNode: async (...given: unknown[]) => {
        checkNone("addNode", given, "it chooses the id, and returns it");
        return await this.run("addNode");
      },
      cutPower: async (first, ...others) =>
        this.run(
          "cutPower",
          [first, ...others].map((id) => idOf("cutPower", id)),
        ),
      setClockOffset: async (id, ms, ...surplus: unknown[]) => {
        const method = "setClockOffset";
        checkNoMore(method, surplus);
        await this.run(method, idOf(method, id), msOf(method, ms, -MS_MAX));
      },
    };
  }

  #networkMethods(): Pick<
    Cluster,
    "cut" | "delay" | "heal" | "isolate" | "loseRequests" | "loseResponses" | "partition"
  > {
    const lose =
      (method: string, of: "requests" | "responses") =>
      async (options?: LossOptions, ...surplus: unknown[]): Promise<void> => {
        const loss = lossOf(method, options);
        checkNoMore(method, surplus);
        await this.run("lose", { of, ...loss });
      };
    return {
      partition: async (...groups) => this.run("partition", groupsOf(groups)),
      isolate: this.#ofOneNode("isolate", "use partition to cut off a group"),
      cut: async (from, to, ...surplus: unknown[]) => {
        checkNoMore("cut", surplus);
        await this.run("cut", idOf("cut", from), idOf("cut", to));
      },
      delay: async (from, to, ms, ...surplus: unknown[]) => {
        checkNoMore("delay", surplus);
        await this.run("delay", idOf("delay", from), idOf("delay", to), msOf("delay", ms));
      },
      loseRequests: lose("loseRequests", "requests"),
      loseResponses: lose("loseResponses", "responses"),
      heal: this.withoutArguments("heal", "it heals all links"),
    };
  }

  #ofOneNode(method: NodeMethod, advice?: string): (id: string) => Promise<void> {
    return async (id, ...surplus: unknown[]) => {
      checkNoMore(method, surplus, advice);
      await this.run(method, idOf(method, id));
    };
  }

  async #replicas(
    key: string | Uint8Array,
    options: ReplicasOptions,
  ): Promise<Record<string, (string | null)[]>> {
    if (!isTextOrBytes(key)) throw new TypeError(`a key is a string or bytes, not ${shown(key)}`);
    checkNames(options, ["bucket", "encoding"]);
    const { bucket = "default", encoding = "utf8" } = options;
    if (!ENCODINGS.includes(encoding))
      throw new TypeError(
        `the option encoding takes ${ENCODINGS.join(", ")}, not ${shown(encoding)}`,
      );
    const stored = await this.run("replicas", String(bucket), Buffer.from(key));
    // Built in this realm, because the strict comparisons of Jest check prototypes.
    const replicas: Record<string, (string | null)[]> = {};
    for (const [id, values] of stored)
      replicas[id] = Array.from(values, (value) => value && Buffer.from(value).toString(encoding));
    return replicas;
  }

  #urlOf(method: string, id: unknown): string {
    const { urls } = this.#roster;
    const url = urls.get(idOf(method, id));
    if (url !== undefined) return url;
    throw new TypeError(
      `there is no node '${String(id)}'; the nodes are ${[...urls.keys()].join(", ")}`,
    );
  }

  #newClient(options: ConstructorParameters<typeof KvClient>[0]): KvClient {
    const client = new this.#module.KvClient(options);
    this.#clients.push(client);
    return client;
  }
}
