import { setImmediate as nextTurn } from "node:timers/promises";
import { Backlog } from "../../../../../src/core/limits/backlog.ts";
import {
  LoadShedder,
  type RequestKind,
} from "../../../../../src/node/http/overload/load-shedder.ts";
import { sleep } from "../../../../../src/ports/clock.ts";
import { RecordingTelemetry } from "../../../../../src/simulation/adapters/recording-telemetry.ts";
import { VirtualTime } from "../../../../../src/simulation/adapters/virtual-clock.ts";

const TIMEOUT_MS = 2_000;

export interface CallOptions {
  readonly kind?: RequestKind;
  readonly user?: string;
  /** Sent to the node. */
  readonly timeoutMs?: number;
  /** The caller closes its connection after this long. */
  readonly patienceMs?: number;
  /** The request waits this long for a lock, and uses no capacity. */
  readonly blockedMs?: number;
  /** Requests for the hot key take turns, 10 ms each. */
  readonly isForHotKey?: boolean;
  readonly neverReuses?: boolean;
}

interface NodeOptions {
  readonly perSecond: number;
  readonly latencyMs?: number;
  readonly hasTls?: boolean;
  /** That of the process, if the resource is not its CPU: 0 if it is on another node, 1 if other work saturates it. */
  readonly cpuDemand?: number;
  readonly loadShedding?: "off";
}

export interface Call {
  readonly sentAt: number;
  startedAt?: number;
  leftMs?: number | undefined;
  endedAt: number;
  result: "pending" | "ok" | "late" | "refused" | "reset" | "unknown";
}

/** A real `LoadShedder` on virtual time, in front of one FIFO resource, and callers with a pool of connections. */
export class ModelNode {
  readonly time = new VirtualTime({ drain: nextTurn });
  readonly telemetry = new RecordingTelemetry();
  readonly shedder: LoadShedder;
  /** What each request waits without using the resource, as for an fsync or a distant replica. */
  latencyMs: number;
  readonly #hasTls: boolean;
  readonly #backlog = new Backlog();
  readonly #clock = this.time.clock();
  readonly #costMs: number;
  #freeAt = 0;
  #hotKeyFreeAt = 0;
  #workMs = 0;
  #measured = { at: 0, busyMs: 0 };
  #freeConnections = 0;

  constructor({ hasTls = false, cpuDemand, latencyMs = 1, loadShedding, perSecond }: NodeOptions) {
    this.#costMs = 1_000 / perSecond;
    this.#hasTls = hasTls;
    this.latencyMs = latencyMs;
    this.shedder = new LoadShedder(
      {
        loadShedding: loadShedding ?? "on",
        operationsMax: 4_096,
        requestTimeoutMs: TIMEOUT_MS,
        requestTimeoutMaxMs: 30_000,
      },
      {
        backlog: this.#backlog,
        clock: this.#clock,
        telemetry: this.telemetry,
        cpuDemand: () => cpuDemand ?? this.#busyShare(),
      },
    );
  }

  #busyShare(): number {
    const before = this.#measured;
    const at = this.#clock.now();
    this.#measured = { at, busyMs: this.#workMs - Math.max(0, this.#freeAt - at) };
    return (this.#measured.busyMs - before.busyMs) / (at - before.at) || 0;
  }

  get hasBacklog(): boolean {
    return this.#backlog.lastsAt(this.#clock.now());
  }

  /** The resource does nothing for this long. */
  stall(ms: number): void {
    this.#freeAt = Math.max(this.#freeAt, this.#clock.now()) + ms;
    this.#workMs += ms;
  }

  /** @returns whether the node has begun to read the connection */
  connect(address: string): Promise<boolean> {
    return new Promise((resolve) => {
      const [begin, reset] = [() => resolve(true), () => resolve(false)];
      this.shedder.queueHandshake({
        address,
        begin,
        reset,
        close: reset,
        watch: (report) => report("hello"),
      });
    });
  }

  async call(options: CallOptions = {}): Promise<Call> {
    const { kind = "write", neverReuses, patienceMs = Infinity, timeoutMs, user } = options;
    const clock = this.#clock;
    const call: Call = { sentAt: clock.now(), endedAt: Infinity, result: "pending" };
    const reusesConnection = this.#freeConnections > 0 && neverReuses !== true;
    if (reusesConnection) this.#freeConnections -= 1;
    else if (this.#hasTls && !(await this.connect("service")))
      return { ...call, endedAt: clock.now(), result: "reset" };
    const requester = {
      user,
      get isAbandoned() {
        return clock.now() - call.sentAt > patienceMs;
      },
    };
    const start = async (leftMs: number | undefined): Promise<void> => {
      Object.assign(call, { startedAt: clock.now(), leftMs });
      const neededMs = this.#begin(options);
      await sleep(clock, Math.min(neededMs, leftMs ?? TIMEOUT_MS));
      if (neededMs > (leftMs ?? TIMEOUT_MS)) throw new Error("timeout");
    };
    const slots = options.isForHotKey === true ? [1] : [];
    call.result = await this.shedder
      .run(requester, { kind, keys: 1, slots, timeoutMs, start, onRefused: () => {} })
      .then(
        () => (requester.isAbandoned ? "late" : "ok"),
        () => (call.startedAt === undefined ? "refused" : "unknown"),
      );
    call.endedAt = clock.now();
    if (!requester.isAbandoned) this.#freeConnections += 1;
    return call;
  }

  /** @returns how long the request needs. Its work is done even if it times out. */
  #begin({ blockedMs, isForHotKey }: CallOptions): number {
    const now = this.#clock.now();
    if (isForHotKey === true) {
      this.#hotKeyFreeAt = Math.max(this.#hotKeyFreeAt, now) + 10;
      return this.#hotKeyFreeAt - now;
    }
    if (blockedMs === undefined) this.stall(this.#costMs);
    return blockedMs ?? this.#freeAt - now + this.latencyMs;
  }

  /** Calls that do not wait for each other. */
  async openLoop(perSecond: number, seconds: number, options?: CallOptions): Promise<Call[]> {
    const calls: Promise<Call>[] = [];
    for (let ms = 0; ms < seconds * 1_000; ms += 10) {
      while (calls.length <= (perSecond * ms) / 1_000) calls.push(this.call(options));
      await sleep(this.#clock, 10);
    }
    return Promise.all(calls);
  }

  /** Callers that make their next call 20 ms after a response, whatever it was. */
  async closedLoop(callers: number, seconds: number, options?: CallOptions): Promise<Call[]> {
    const calls: Call[] = [];
    const until = this.#clock.now() + seconds * 1_000;
    const caller = async (): Promise<void> => {
      while (this.#clock.now() < until) {
        calls.push(await this.call(options));
        await sleep(this.#clock, 20);
      }
    };
    await Promise.all(Array.from({ length: callers }, caller));
    return calls;
  }

  run<T>(work: Promise<T>): Promise<T> {
    return this.time.settled(work, { withinMs: 600_000 });
  }
}
