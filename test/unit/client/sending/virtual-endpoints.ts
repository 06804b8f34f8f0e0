import net from "node:net";
import { setImmediate as nextTurn } from "node:timers/promises";
import { onTestFinished, vi } from "vitest";
import { KvClient, type ClientOptions } from "../../../../src/client/client.ts";
import { PROBE_AGENT } from "../../../../src/client/endpoints/health-checks.ts";
import { SeededRng } from "../../../../src/simulation/adapters/seeded-rng.ts";
import type { Reply } from "../../../support/fakes/fake-node.ts";
import { manualClock } from "../../../support/manual-clock.ts";
import { MemorySocket, type Request } from "../model/socket.ts";

/** Enough turns of the event loop for the chains of immediates in the client and in undici. */
const TURNS_PER_TIMER = 4;

export interface Arrival extends Request {
  readonly port: number;
  readonly at: number;
}

/** Endpoints on in-memory sockets and virtual time, so that a test can wait out any outage. A port names an endpoint. */
export class VirtualEndpoints {
  serve: (request: Arrival) => Reply | "reset" | "hang";
  /** How long a response takes. */
  delayMs: (request: Arrival) => number = () => 1;
  requests: Arrival[] = [];
  /** Otherwise a client's queries for the endpoints' cluster get 404, as from a proxy, and are not recorded. */
  servesClusterProbes = false;
  /** The number of attempts to connect. */
  connects = 0;
  readonly #failures = new Map<number, string>();
  readonly #ports = new Map<MemorySocket, number>();
  readonly #forgotten = new Map<MemorySocket, "hang" | "reset">();
  readonly #clients: KvClient[] = [];

  private constructor(serve: VirtualEndpoints["serve"]) {
    this.serve = serve;
  }

  static async open(serve: VirtualEndpoints["serve"]): Promise<VirtualEndpoints> {
    await manualClock();
    // A lease also ages by the wall clock, which must not run on while the machine stalls.
    const epoch = Date.now() - performance.now();
    vi.spyOn(Date, "now").mockImplementation(() => Math.floor(epoch + performance.now()));
    // With no real sockets, even the timers for which the client bypasses a fake clock must be virtual.
    const { clock } = setTimeout as unknown as { clock: Record<"_setTimeout", typeof setTimeout> };
    vi.spyOn(clock, "_setTimeout").mockImplementation(setTimeout);
    const endpoints = new VirtualEndpoints(serve);
    const connect = ({ port }: { port: string }): MemorySocket => endpoints.#connect(Number(port));
    vi.spyOn(net, "connect").mockImplementation(connect as unknown as typeof net.connect);
    onTestFinished(async () => {
      await endpoints.run(Promise.all(endpoints.#clients.map((client) => client.close())));
      vi.restoreAllMocks();
    });
    return endpoints;
  }

  client(ports: readonly number[], options: Partial<ClientOptions> = {}): KvClient {
    const endpoints = ports.map((port) => `127.0.0.1:${port}`);
    return this.clientWith({ endpoints, ...options });
  }

  clientWith(settings: ConstructorParameters<typeof KvClient>[0]): KvClient {
    const rng = new SeededRng("1");
    const client = new KvClient(settings, { random: () => rng.fraction() });
    this.#clients.push(client);
    return client;
  }

  /** Breaks the port's connections, and fails new ones with this error code. */
  stop(port: number, code = "ECONNREFUSED"): void {
    this.#failures.set(port, code);
    for (const [socket, its] of this.#ports) if (its === port) socket.fail("ECONNRESET");
  }

  start(port: number): void {
    this.#failures.delete(port);
  }

  /** Like a NAT that has lost its table: it drops or resets whatever is sent on the existing connections. */
  forgetConnections(reply: "hang" | "reset"): void {
    for (const socket of this.#ports.keys()) this.#forgotten.set(socket, reply);
  }

  get openConnections(): number {
    return [...this.#ports.keys()].filter(({ destroyed }) => !destroyed).length;
  }

  /** Jumps from timer to timer until the promise settles. */
  async run<T>(promise: Promise<T>): Promise<T> {
    let isSettled = false;
    const settle = (): void => void (isSettled = true);
    promise.then(settle, settle);
    for (;;) {
      for (let turn = 0; turn < TURNS_PER_TIMER; turn++) await nextTurn();
      if (isSettled) return promise;
      vi.advanceTimersToNextTimer();
    }
  }

  /** @returns the promise's value, and how long it took */
  async timed<T>(promise: Promise<T>): Promise<readonly [T, number]> {
    const from = performance.now();
    return [await this.run(promise), performance.now() - from];
  }

  pass(ms: number): Promise<void> {
    return this.run(new Promise((resolve) => void setTimeout(resolve, ms)));
  }

  #connect(port: number): MemorySocket {
    const socket: MemorySocket = new MemorySocket((request) => {
      const isProbe = request.headers.get("user-agent") === PROBE_AGENT;
      if (isProbe && request.url.pathname === "/v1/cluster" && !this.servesClusterProbes)
        return queueMicrotask(() => socket.respond({ status: 404 }));
      const arrival = { ...request, port, at: performance.now() };
      this.requests.push(arrival);
      const reply = this.#forgotten.get(socket) ?? this.serve(arrival);
      if (reply === "hang") return;
      setTimeout(
        () => (reply === "reset" ? socket.fail("ECONNRESET") : socket.respond(reply)),
        this.delayMs(arrival),
      );
    });
    this.connects += 1;
    const failure = this.#failures.get(port);
    if (failure === undefined) this.#ports.set(socket, port);
    queueMicrotask(() => (failure === undefined ? socket.emit("connect") : socket.fail(failure)));
    return socket;
  }
}
