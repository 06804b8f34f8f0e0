import { setImmediate as nextTurn } from "node:timers/promises";
import { Backlog } from "../../../../src/core/limits/backlog.ts";
import { LoadShedder, type RequestKind } from "../../../../src/node/http/overload/load-shedder.ts";
import { sleep } from "../../../../src/ports/clock.ts";
import { RecordingTelemetry } from "../../../../src/simulation/adapters/recording-telemetry.ts";
import { VirtualTime } from "../../../../src/simulation/adapters/virtual-clock.ts";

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
}

export interface Call {
  readonly sentAt: number;
  startedAt?: number;
  leftMs?: number | undefined;
  endedAt: number;
  result: "pending" | "ok" | "late" | "refused" | "reset";
}

/** A real `LoadShedder` on virtual time, in front of one FIFO resource, and callers with a pool of connections. */
export class ModelNode {
  readonly time = new VirtualTime({ drain: nextTurn });
  readonly telemetry = new RecordingTelemetry();
  readonly shedder: LoadShedder;
  isAfterPause = false;
  reachableMembers = 0;
  /** New connections come out of the kernel's queue, as fast as the node accepts them. */
  isBacklogged = false;
  readonly #accepts = { all: 0, backlogged: 0 };
  readonly #backlog = new Backlog();
  readonly #clock = this.time.clock();
  readonly #costMs: number;
  readonly #latencyMs: number;
  #freeAt = 0;
  #hotKeyFreeAt = 0;
  #connections = 0;
  #freeConnections = 0;

  constructor({ hasTls = false, latencyMs = 1, perSecond }: NodeOptions) {
    this.#costMs = 1_000 / perSecond;
    this.#latencyMs = latencyMs;
    this.shedder = new LoadShedder(
      { hasTls, requestTimeoutMaxMs: 30_000 },
      {
        backlog: this.#backlog,
        clock: this.#clock,
        telemetry: this.telemetry,
        accepts: () => ({ ...this.#accepts }),
        connections: () => this.#connections,
        isAfterPause: () => this.isAfterPause,
        reachableMembers: () => this.reachableMembers,
        utilisation: () => Number(this.#freeAt > this.#clock.now()),
      },
    );
  }

  get hasBacklog(): boolean {
    return this.#backlog.lastsAt(this.#clock.now());
  }

  /** The resource does nothing for this long. */
  stall(ms: number): void {
    this.#freeAt = Math.max(this.#freeAt, this.#clock.now()) + ms;
  }

  /** @returns whether the node has begun to read the connection */
  connect(address: string): Promise<boolean> {
    return new Promise((resolve) => {
      const [begin, reset] = [() => resolve(true), () => resolve(false)];
      this.shedder.queueConnection({ address: () => address, begin, reset });
    });
  }

  async call(options: CallOptions = {}): Promise<Call> {
    const {
      blockedMs,
      kind = "write",
      neverReuses,
      patienceMs = Infinity,
      timeoutMs,
      user,
    } = options;
    const clock = this.#clock;
    const call: Call = { sentAt: clock.now(), endedAt: Infinity, result: "pending" };
    const reusesConnection = this.#freeConnections > 0 && neverReuses !== true;
    if (reusesConnection) this.#freeConnections -= 1;
    else {
      this.#connections += 1;
      this.#accepts.all += 1;
      this.#accepts.backlogged += Number(this.isBacklogged);
      if (!(await this.connect("service"))) {
        this.#connections -= 1;
        return { ...call, endedAt: clock.now(), result: "reset" };
      }
    }
    const requester = {
      user,
      reusesConnection,
      get isAbandoned() {
        return clock.now() - call.sentAt > patienceMs;
      },
    };
    const start = (leftMs: number | undefined): Promise<void> => {
      Object.assign(call, { startedAt: clock.now(), leftMs });
      if (options.isForHotKey === true) {
        this.#hotKeyFreeAt = Math.max(this.#hotKeyFreeAt, clock.now()) + 10;
        return sleep(clock, this.#hotKeyFreeAt - clock.now());
      }
      if (blockedMs === undefined) this.stall(this.#costMs);
      return sleep(clock, blockedMs ?? this.#freeAt - clock.now() + this.#latencyMs);
    };
    const slots = options.isForHotKey === true ? [1] : [];
    call.result = await this.shedder
      .run(requester, { kind, keys: 1, slots, timeoutMs, start, onRefused: () => {} })
      .then(
        () => (requester.isAbandoned ? "late" : "ok"),
        () => "refused",
      );
    call.endedAt = clock.now();
    if (requester.isAbandoned) this.#connections -= 1;
    else this.#freeConnections += 1;
    return call;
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
