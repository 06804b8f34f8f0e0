import { spawn, type ChildProcess } from "node:child_process";
import type { Socket } from "node:net";
import process from "node:process";
import type { BacklogCause } from "../../../core/limits/backlog.ts";
import type { NodeId } from "../../../core/ids.ts";
import { METRICS, type MetricName } from "../../../ports/metrics.ts";
import type { SharedArrival } from "../request/send-times.ts";
import type { HeldBytes } from "../request/client-bytes.ts";
import { nodeProgram } from "../../io/node-program.ts";
import { addedUsage, NO_USAGE, type ProcessUsage } from "../../io/process-metrics.ts";
import type { SeriesValues, SystemTelemetry } from "../../io/telemetry.ts";
import {
  decodeMessage,
  encodeMessage,
  type FromWorker,
  type WorkerRequest,
  type WorkerResponse,
  type WorkerStart,
} from "./messages.ts";

/** A worker that takes longer to respond gets no new connections, and `request` stops waiting for it. */
const RESPONSE_MS_MAX = 250;
/** A profile leaves out a worker that takes longer to deliver its part. */
const PROFILE_MS_MAX = 10_000;
/** The gauges to which a worker's values are added. All others describe the member's own state. */
const SUMMED_GAUGES: ReadonlySet<MetricName> = new Set([
  "clientConnections",
  "inflightRequests",
  "peerInflight",
  "peerQueued",
  "queuedRequests",
]);
/** Alerts read these counters as the state of the links between members, so a worker's counts are left out. */
const MEMBER_COUNTERS: ReadonlySet<MetricName> = new Set(["peerConnections", "suspicions"]);

interface WorkerProcessModules {
  readonly telemetry: SystemTelemetry;
  readonly onReady: () => void;
  readonly onHeld: () => void;
  readonly onBacklog: (cause: BacklogCause) => void;
}

interface Call {
  readonly hasSocket: boolean;
  readonly sentAt: number;
  readonly resolve: (response: WorkerResponse) => void;
}

/**
 * A member's handle on one worker: a child process that serves some of the member's client connections, so that the
 * member can use more than one CPU core. It adds the worker's metrics and log lines to the member's.
 */
export class WorkerProcess {
  readonly id: NodeId;
  /** Resolves when the process no longer exists, with the reason in words. */
  readonly ended: Promise<string>;
  isReady = false;
  /** It has received a SIGTERM but is still running: it keeps serving until `WorkerPool` stops it. */
  hasReceivedSigterm = false;
  /** The client connections that were handed over, and have not been closed or lost since. */
  connections = 0;
  /** `WorkerPool`'s ticks, one a second, since its last response. The pool detects a hung worker by them. */
  silentTicks = 0;
  cpuDemand = 0;
  /** What it holds of the byte budget. */
  held: HeldBytes = [];
  #onProfile: ((profile?: object) => void) | undefined;
  readonly #child: ChildProcess;
  readonly #modules: WorkerProcessModules;
  /** The requests that await a response, by call number, the oldest first. */
  readonly #calls = new Map<number, Call>();
  #callCount = 0;
  /** Each sends one waiting connection, the oldest first. The one that is being sent stays in the set. */
  readonly #handovers = new Set<() => void>();
  /** What has been added to the member's metrics so far. */
  readonly #series = new Map<string, SeriesValues>();
  #usage: ProcessUsage = NO_USAGE;

  /** @param mainFile the entry point of `kv` */
  constructor(mainFile: string, start: WorkerStart, modules: WorkerProcessModules) {
    this.id = start.id;
    this.#modules = modules;
    // An inspector's port is taken by the member.
    const flags = process.execArgv.filter((flag) => !flag.startsWith("--inspect"));
    this.#child = spawn(nodeProgram(), [...flags, mainFile, "serve", "--as-worker"], {
      stdio: ["ignore", "ignore", "inherit", "ipc"],
    });
    this.ended = new Promise<string>((resolve) => {
      this.#child.on("error", (error) => {
        if (this.pid === undefined) resolve(`could not be started: ${error.message}`);
      });
      this.#child.once("exit", (code, signal) =>
        resolve(signal === null ? `exited with code ${code}` : `was terminated by ${signal}`),
      );
    }).finally(() => this.#onEnded());
    this.#child.on("message", (text: string) => this.#onMessage(decodeMessage(text) as FromWorker));
    if (this.#child.connected) this.#child.send(encodeMessage(start), () => {});
  }

  get pid(): number | undefined {
    return this.#child.pid;
  }

  get hasStoppedCleanly(): boolean {
    return this.#child.exitCode === 0;
  }

  get isResponsive(): boolean {
    return this.lateMs < RESPONSE_MS_MAX;
  }

  /** For how long its oldest open request has waited. */
  get lateMs(): number {
    const [oldest] = this.#calls.values();
    return oldest === undefined ? 0 : performance.now() - oldest.sentAt;
  }

  /** Begins or ends a profile. Either can take a busy worker seconds. */
  profile(request: WorkerRequest): Promise<object | undefined> {
    void this.request(request);
    return new Promise((resolve) => {
      this.#onProfile = resolve;
      setTimeout(() => resolve(undefined), this.#child.connected ? PROFILE_MS_MAX : 0).unref();
    });
  }

  /**
   * Passes on a connection from which nothing has been read. `arrival` tells the worker when it arrived.
   *
   * The channel carries one socket per turn of the worker's event loop, and holds back all later messages meanwhile. So
   * connections wait here, where the member can take them back.
   * @returns false if the connection has waited too long, and was not sent
   */
  handOver(socket: Socket, arrival: SharedArrival): Promise<boolean> {
    this.connections += 1;
    return new Promise((resolve) => {
      const timer = setTimeout(() => takeBack(), RESPONSE_MS_MAX);
      const takeBack = (): void => {
        this.#handovers.delete(send);
        this.connections -= 1;
        resolve(false);
      };
      const send = (): void => {
        if (!this.#child.connected) return;
        clearTimeout(timer);
        resolve(true);
        // With a server, Node.js would track the socket across processes, and closing the server would wait for the worker.
        Object.assign(socket, { server: null });
        void this.#call({ kind: "connection", arrival }, socket).then(() => {
          // The worker gets a duplicate of the descriptor, so closing the member's own leaves the connection open.
          socket.destroy();
          this.#handovers.delete(send);
          const [next] = this.#handovers;
          next?.();
        });
      };
      if (this.#handovers.add(send).size === 1) send();
    });
  }

  /** Resolves with an empty response if the worker is late or has ended. */
  async request(request: WorkerRequest): Promise<WorkerResponse> {
    let timer: NodeJS.Timeout | undefined;
    const late = new Promise<WorkerResponse>((resolve) => {
      timer = setTimeout(resolve, RESPONSE_MS_MAX, {});
    });
    return Promise.race([this.#call(request), late]).finally(() => clearTimeout(timer));
  }

  kill(): void {
    this.isReady = false;
    this.#child.kill("SIGKILL");
  }

  #call(request: WorkerRequest, socket?: Socket): Promise<WorkerResponse> {
    if (!this.#child.connected) return Promise.resolve({});
    this.#callCount += 1;
    const call = this.#callCount;
    return new Promise((resolve) => {
      this.#calls.set(call, {
        hasSocket: socket !== undefined,
        sentAt: performance.now(),
        resolve,
      });
      // `keepOpen` leaves closing the socket to `handOver`. The callback ignores errors: a send fails only if the
      // process is ending, which resolves the call.
      this.#child.send(encodeMessage({ ...request, call }), socket, { keepOpen: true }, () => {});
    });
  }

  #onMessage(message: FromWorker): void {
    switch (message.kind) {
      case "ready":
        // The message may have been on its way when the worker was killed.
        this.isReady = !this.#child.killed;
        return this.#modules.onReady();
      case "connection-closed":
        this.connections -= 1;
        return;
      case "terminated":
        this.hasReceivedSigterm = true;
        return;
      case "held":
        this.held = message.held;
        return this.#modules.onHeld();
      case "backlog":
        return this.#modules.onBacklog(message.cause);
      case "profile":
        return this.#onProfile?.(message.profile);
      case "log":
        return this.#modules.telemetry.writeLine(message.line);
      case "response":
        this.silentTicks = 0;
        this.cpuDemand = message.cpuDemand ?? this.cpuDemand;
        if (message.totals !== undefined) this.#addTotals(message.totals);
        if (message.pauses !== undefined) this.#modules.telemetry.addPauses(message.pauses);
        // The final totals, which a worker sends before it exits, respond to no call.
        if (message.call !== undefined) this.#resolveUpTo(message.call, message);
    }
  }

  /**
   * Resolves the call `last`. A worker responds in order, so earlier calls that are still open will get no response,
   * and are resolved too. That happens to a hand-over if the worker had no file descriptor for the socket, so its
   * connection no longer counts.
   */
  #resolveUpTo(last: number, response: WorkerResponse): void {
    for (const [call, { hasSocket, resolve }] of this.#calls) {
      if (call > last) return;
      this.#calls.delete(call);
      if (hasSocket && call !== last) this.connections -= 1;
      resolve(call === last ? response : {});
    }
  }

  /** Adds only the increase, so that the member's counters do not fall when a worker is replaced. */
  #addTotals({ series, usage }: NonNullable<WorkerResponse["totals"]>): void {
    const { telemetry } = this.#modules;
    for (const one of series) {
      const { name, labels, values } = one;
      const isMemberOnly = isGauge(one) ? !SUMMED_GAUGES.has(name) : MEMBER_COUNTERS.has(name);
      if (isMemberOnly) continue;
      const id = [name, ...labels].join("\n");
      const before = this.#series.get(id)?.values;
      // The gauges of a former peer are NaN, which would spoil the sum for good. Count them as 0.
      const now = values.map((value) => value || 0);
      this.#series.set(id, { ...one, values: now });
      telemetry.addSeries({ ...one, values: now.map((value, at) => value - (before?.[at] ?? 0)) });
    }
    telemetry.addUsage(addedUsage(usage, this.#usage, -1));
    this.#usage = usage;
  }

  #onEnded(): void {
    this.isReady = false;
    this.#child.removeAllListeners("message");
    this.#resolveUpTo(Infinity, {});
    // Takes the worker's gauges and memory out of the member's sums. Its counters stay in.
    const series = [...this.#series.values()].filter(isGauge);
    this.#addTotals({
      series: series.map((gauge) => ({ ...gauge, values: [0] })),
      usage: {
        ...NO_USAGE,
        userMicros: this.#usage.userMicros,
        systemMicros: this.#usage.systemMicros,
      },
    });
  }
}

function isGauge({ name }: SeriesValues): boolean {
  return METRICS[name].kind === "gauge";
}
