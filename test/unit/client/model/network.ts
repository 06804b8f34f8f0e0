import { problem, type Reply } from "../../../support/fakes/fake-node.ts";
import type { Delivery } from "./scenario.ts";
import { MemorySocket, type Request } from "./socket.ts";
import type { ModelStore, Operation } from "./store.ts";

const LATE_MS = 3_000;
const DOWN_MS = 700;
/** How often a long poll checks its key. */
const POLL_MS = 200;
/** The statuses with which a long poll keeps waiting. */
const UNCHANGED = new Set([304, 404, 412]);

export function sleep(ms: number): Promise<void> {
  return new Promise((resolve) => void setTimeout(resolve, ms));
}

/** The endpoints in front of the store. They delay, reorder and lose requests as the scenario says. */
export class ModelNetwork {
  /** When each write id was first sent. */
  readonly sentAt: Map<string | undefined, number> = new Map();
  readonly #store: ModelStore;
  readonly #deliveries: readonly Delivery[];
  readonly #ports = new Map<MemorySocket, number>();
  readonly #downUntil = new Map<number, number>();
  #requests = 0;

  constructor(store: ModelStore, deliveries: readonly Delivery[]) {
    this.#store = store;
    this.#deliveries = deliveries;
  }

  get openConnections(): number {
    return [...this.#ports.keys()].filter(({ destroyed }) => !destroyed).length;
  }

  connect(port: number): MemorySocket {
    const socket: MemorySocket = new MemorySocket(
      (request) => void this.#serve(request, socket, port),
    );
    const isDown = performance.now() < (this.#downUntil.get(port) ?? 0);
    this.#ports.set(socket, port);
    queueMicrotask(() => (isDown ? socket.fail("ECONNREFUSED") : socket.emit("connect")));
    return socket;
  }

  async #serve(request: Request, socket: MemorySocket, port: number): Promise<void> {
    const at = this.#requests++ % this.#deliveries.length;
    const { requestMs, responseMs, fault } = this.#deliveries[at] as Delivery;
    for (const { writeId } of operationsOf(request)) {
      if (!this.sentAt.has(writeId)) this.sentAt.set(writeId, performance.now());
    }
    await sleep(fault === "late" ? LATE_MS : requestMs);
    if (fault === "crash") return this.#crash(port);
    const reply =
      fault === "unavailable"
        ? problem("starting-or-draining")
        : await this.#execute(request, socket);
    await sleep(responseMs);
    if (fault === "reset") socket.fail("ECONNRESET");
    else if (fault !== "hang") socket.respond(reply);
  }

  #crash(port: number): void {
    this.#downUntil.set(port, performance.now() + DOWN_MS);
    for (const [socket, its] of this.#ports) if (its === port) socket.fail("ECONNRESET");
  }

  async #execute(request: Request, socket: MemorySocket): Promise<Reply> {
    if (request.method === "POST") return respondTo(request, this.#store);
    const query = request.url.searchParams;
    const waitMs = query.has("wait") ? Number(query.get("timeout")) : 0;
    for (let waitedMs = POLL_MS; ; waitedMs += POLL_MS) {
      const reply = this.#store.apply(operationOf(request));
      if (!UNCHANGED.has(reply.status) || waitedMs >= waitMs) return reply;
      await sleep(POLL_MS);
      if (socket.destroyed) return reply;
    }
  }
}

/** The immediate response of a node. */
export function respondTo(request: Request, store: ModelStore): Reply {
  if (request.method !== "POST") return store.apply(operationOf(request));
  if (request.url.pathname === "/v1/transaction") {
    const { key64 } = JSON.parse(request.body).operations[0];
    return store.cancel(
      Buffer.from(key64, "base64url").toString(),
      request.headers.get("kv-write-id"),
    );
  }
  const ordered = request.url.searchParams.get("ordered");
  // A client must not rely on an order that it has not demanded.
  const arrange = <T>(all: readonly T[]) => (ordered === "true" ? all : all.toReversed());
  const replies = arrange(operationsOf(request)).map((each) => store.apply(each));
  return { status: 207, body: JSON.stringify({ results: arrange(replies).map(resultOf) }) };
}

export function operationsOf(request: Request): readonly Operation[] {
  if (request.method !== "POST") return [operationOf(request)];
  const batch = JSON.parse(request.body) as { operations: (Operation & { value64?: string })[] };
  return batch.operations.map((each) =>
    each.value64 === undefined ? each : Object.assign(each, { value: atob(each.value64) }),
  );
}

function operationOf({ method, url, headers, body }: Request): Operation {
  return {
    op: method.toLowerCase(),
    key: Buffer.from(url.pathname.split("/").at(-1) ?? "", "base64url").toString(),
    value: method === "PUT" ? body : undefined,
    writeId: headers.get("kv-write-id"),
    ifMatch: headers.get("if-match"),
    ifNoneMatch: headers.get("if-none-match"),
    ttl: Number(url.searchParams.get("ttl") ?? Infinity),
  };
}

function resultOf({ status, headers = {}, body }: Reply): object {
  if (status >= 400) return { status, error: JSON.parse(String(body)) as unknown };
  const quorum = { needed: 2, acked: 3, epoch: 1 };
  return {
    status,
    quorum,
    value: body,
    etag: headers["etag"],
    writeId: headers["kv-write-id"] ?? "w",
  };
}
