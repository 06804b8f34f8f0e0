import { spawn, type ChildProcess } from "node:child_process";
import { closeSync, mkdirSync, openSync, writeFileSync } from "node:fs";
import { get } from "node:http";
import { dirname } from "node:path";
import process from "node:process";
import { setTimeout as sleep } from "node:timers/promises";
import { exitOf, exitText } from "../../test-bench/nemesis/local-node.ts";
import { CliError, EXIT } from "../exit-code.ts";
import { lastLinesOf, type Ending } from "./node-process.ts";
import type { ProxyPlan } from "./proxy-plan.ts";

const READY_TIMEOUT_MS = 30_000;
const POLL_MS = 50;
const POLL_TIMEOUT_MS = 1_000;

/**
 * Runs its arguments, and kills their process group when stdin closes. That happens however `kv dev` ends, and when
 * nginx's master dies without its workers. A proxy has no data to save.
 */
const UNTIL_STDIN_CLOSES = `exec 3<&0 </dev/null; (read -r _ <&3; kill -s KILL -- -$$) & exec "$@" 3<&-`;

/** The process of nginx or HAProxy in front of a `kv dev` cluster. */
export class DevProxy {
  readonly about: ProxyPlan;
  #child: ChildProcess | undefined;
  #ended: Promise<Ending> | undefined;
  #isStopped = false;

  constructor(about: ProxyPlan) {
    this.about = about;
  }

  get pid(): number | undefined {
    return this.#child?.pid;
  }

  /** Resolves when the proxy serves. Call `stop` even if it throws. */
  async start(signal: AbortSignal): Promise<void> {
    const { name, url } = this.about;
    this.#child = spawnProxy(this.about);
    this.#ended = exitOf(this.#child).then(exitText);
    const deadline = performance.now() + READY_TIMEOUT_MS;
    do {
      const ending = await Promise.race([this.#ended, sleep(POLL_MS, undefined)]);
      signal.throwIfAborted();
      if (ending !== undefined || performance.now() > deadline) {
        const what = ending ?? `did not respond within ${READY_TIMEOUT_MS / 1000} s`;
        throw new CliError(
          EXIT.internal,
          `${name} did not start: it ${what}`,
          await this.#logTail(),
        );
      }
    } while (!(await responds(url)));
  }

  /** Resolves when the proxy has ended, and reports that unless `stop` was the cause. */
  async watch(report: (message: string) => Promise<void>): Promise<void> {
    const ending = await this.#ended;
    if (this.#isStopped) return;
    const { name, url, logFile } = this.about;
    await report(
      `${name} at ${url} ${ending}\n  its log: ${logFile}\n  the nodes keep running; restart kv dev to get the proxy back`,
    );
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    this.#child?.stdin?.destroy();
    await this.#ended;
  }

  async #logTail(): Promise<string | undefined> {
    const { logFile } = this.about;
    const lines = await lastLinesOf(logFile, 0);
    return lines.length === 0
      ? undefined
      : [`Its log, ${logFile}, ends with:`, ...lines].join("\n  ");
  }
}

function spawnProxy(plan: ProxyPlan): ChildProcess {
  const { program, config, configFile, logFile, verbose } = plan;
  const cwd = dirname(configFile);
  mkdirSync(cwd, { recursive: true });
  writeFileSync(configFile, config);
  const log = openSync(logFile, "w");
  try {
    const out = verbose ? 2 : log;
    const args = ["-c", UNTIL_STDIN_CLOSES, "sh", program, ...argumentsOf(plan)];
    return spawn("/bin/sh", args, { cwd, stdio: ["pipe", out, out], detached: true });
  } finally {
    closeSync(log);
  }
}

function argumentsOf({ name, configFile }: ProxyPlan): readonly string[] {
  if (name === "haproxy") return ["-db", "-f", configFile];
  // Root's workers would run as nobody, who cannot write large values to the cluster's private directory.
  const group = process.platform === "darwin" ? "wheel" : "root";
  const user = process.getuid?.() === 0 ? ` user root ${group};` : "";
  return [
    "-p",
    `${dirname(configFile)}/`,
    "-c",
    configFile,
    "-e",
    "stderr",
    "-g",
    `daemon off;${user}`,
  ];
}

function responds(url: string): Promise<boolean> {
  return new Promise((resolve) => {
    const options = { agent: false, signal: AbortSignal.timeout(POLL_TIMEOUT_MS) };
    get(`${url}/healthz`, options, (response) => resolve(response.resume().statusCode === 200)).on(
      "error",
      () => resolve(false),
    );
  });
}
