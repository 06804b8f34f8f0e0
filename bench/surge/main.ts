/** `npm run bench -- surge`: successful against offered load, up to ten times the capacity, compared with etcd. */
import { fork } from "node:child_process";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";
import { messageOf } from "../../src/core/errors.ts";
import { VALUE_BYTES } from "../clients/store.ts";
import { gatewayTarget, provideEtcd } from "../contenders/etcd.ts";
import { quorateTarget } from "../contenders/quorate.ts";
import { keyName } from "../load/keys.ts";
import { saturate } from "../load/loops.ts";
import type { Session } from "../load/session.ts";
import type { HttpTarget } from "../load/template.ts";
import { positive } from "../options.ts";
import { addBucket, Lineup } from "../release/lineup.ts";
import { numberText } from "../release/tables.ts";
import { markdownTable } from "../report/table.ts";
import { PROJECT } from "../../test/support/project.ts";
import { CpuQuotas } from "../scaling/cpu-quota.ts";
import { chartOf, type Curve } from "./chart.ts";
import { openGrowingPool } from "./growing-pool.ts";

const CHART = "docs/images/surge.svg";
const COLOURS = new Map([
  ["etcd", "#7d8794"],
  ["strong", "#d9822b"],
  ["lww", "#4c8fe8"],
]);
/** The names are valid base64, for etcd's JSON gateway. */
const KEYS = { prefix: "requests", count: 10_000 };
const CLOSED_LOOP = { keys: "uniform", keySet: KEYS, getShare: 0, connections: 128 } as const;
const SECONDS = { warmUp: 20, capacity: 5, calm: 5 };

interface Store {
  readonly target: HttpTarget;
  readonly pids: readonly number[];
  /** What has become of the cluster since the previous call. */
  readonly health: () => Promise<string>;
}

interface Surge {
  readonly offered: number;
  /** Per second, in the second half of the surge. */
  readonly successful: number;
  readonly failures: ReadonlyMap<string, number>;
  /** How long after the surge the last failed call began. */
  readonly recoverySeconds: number;
}

const lineup = new Lineup();
const quotas = new CpuQuotas();

async function main(): Promise<void> {
  const { values } = parseArgs({
    options: {
      stores: { type: "string", default: "lww,strong,etcd" },
      factors: { type: "string", default: "0.5,1,2,4,10" },
      seconds: { type: "string", default: "12" },
      cores: { type: "string", default: "0.3" },
      commit: { type: "string" },
      capacity: { type: "string" },
      write: { type: "boolean", default: false },
    },
  });
  const factors = values.factors.split(",").map((one) => positive("factors", one));
  const [seconds, cores] = [positive("seconds", values.seconds), positive("cores", values.cores)];
  const capacity =
    values.capacity === undefined ? undefined : positive("capacity", values.capacity);
  const rows = [
    [
      "store",
      "load",
      "offered/s",
      "successful/s",
      "failures",
      "recovery",
      "peak memory",
      "cluster",
    ],
  ];
  const curves: Curve[] = [];
  for (const name of values.stores.split(",")) {
    const colour = COLOURS.get(name);
    if (colour === undefined) throw new Error(`--stores takes lww, strong and etcd, not '${name}'`);
    const { health, pids, target } = await (name === "etcd"
      ? startEtcd()
      : startQuorate(name, values.commit));
    const session = openGrowingPool(target, keyName(KEYS, 0).length);
    await saturate(session, { ...CLOSED_LOOP, seconds: SECONDS.warmUp });
    for (const pid of pids) quotas.add(pid);
    quotas.set(cores);
    const { perSecond } = await saturate(session, { ...CLOSED_LOOP, seconds: SECONDS.capacity });
    await health();
    const points: Surge[] = [];
    for (const factor of factors) {
      const point = await surge(session, { capacity: capacity ?? perSecond, factor, seconds });
      points.push(point);
      rows.push([name, `${factor}×`, ...cellsOf(point), peakMemoryText(pids), await health()]);
      console.error(rows.at(-1)?.join("; "));
    }
    curves.push({ name, colour, points });
    await session.close();
    await stop();
  }
  console.log(markdownTable(rows));
  const caption = `Three servers with ${cores} cores each. Callers give up after 3 s, and do not retry.`;
  if (values.write) writeFileSync(join(PROJECT, CHART), chartOf(curves, caption));
}

async function startEtcd(): Promise<Store> {
  const version = provideEtcd();
  const etcd = await lineup.etcd();
  const otherUrls = etcd.urls.filter((url) => url !== etcd.url);
  const target = { ...gatewayTarget(etcd, VALUE_BYTES), otherUrls };
  return { target, pids: etcd.pids, health: async () => `etcd ${version}` };
}

async function startQuorate(bucket: string, commit: string | undefined): Promise<Store> {
  const nodes = await (commit === undefined ? lineup.nodes() : lineup.nodesAt(commit));
  const [url = "", ...otherUrls] = nodes.urls;
  await addBucket(nodes, "lww");
  await addBucket(nodes, "strong");
  const holder = fork(new URL("holder.ts", import.meta.url), nodes.urls, { execArgv: [] });
  lineup.beforeStop(async () => void holder.kill());
  await Promise.race([once(holder, "message"), once(holder, "exit")]);
  let counted = 0;
  const health = async (): Promise<string> => {
    const pages = await Promise.all(
      nodes.urls.map(async (one) => (await fetch(`${one}/metrics`)).text()),
    );
    const counts = [...pages.join("").matchAll(/^kv_peer_suspicions_total\S* (\d+)/gm)];
    const suspicions = counts.reduce((sum, [, count]) => sum + Number(count), -counted);
    counted += suspicions;
    return `${suspicions} suspicions, lock ${holder.exitCode === null ? "kept" : "lost"}`;
  };
  const target = quorateTarget(url, { quorum: "quorum", valueBytes: VALUE_BYTES }, bucket);
  return { target: { ...target, otherUrls }, pids: nodes.pids, health };
}

/** Offers `factor` times the capacity for `seconds`, and then half of it. */
async function surge(
  session: Session,
  { capacity, factor, seconds }: Record<"capacity" | "factor" | "seconds", number>,
): Promise<Surge> {
  const began = performance.now();
  const now = (): number => (performance.now() - began) / 1_000;
  const failures = new Map<string, number>();
  let [successes, lastFailure] = [0, seconds];
  const call = async (at: number): Promise<void> => {
    const failure = await session.send(
      "put",
      keyName(KEYS, Math.floor(Math.random() * KEYS.count)),
    );
    if (failure === undefined)
      return void (successes += Number(now() >= seconds / 2 && now() < seconds));
    failures.set(failure, (failures.get(failure) ?? 0) + 1);
    lastFailure = Math.max(lastFailure, at);
  };
  const calls: Promise<void>[] = [];
  for (let at = 0; at < seconds + SECONDS.calm; at = now()) {
    const due = capacity * (factor * Math.min(at, seconds) + Math.max(0, at - seconds) / 2);
    while (calls.length < due) calls.push(call(at));
    await sleep(2);
  }
  await Promise.all(calls);
  const successful = successes / (seconds / 2);
  return {
    offered: capacity * factor,
    successful,
    failures,
    recoverySeconds: lastFailure - seconds,
  };
}

function cellsOf({ failures, offered, recoverySeconds, successful }: Surge): readonly string[] {
  const failed = [...failures].map(([kind, count]) => `${kind}: ${count}`).join(", ") || "none";
  const recovery =
    recoverySeconds > SECONDS.calm - 0.5 ? "not seen" : `${recoverySeconds.toFixed(1)} s`;
  return [numberText(offered), numberText(successful), failed, recovery];
}

function peakMemoryText(pids: readonly number[]): string {
  const kibs = pids.map((pid) =>
    Number(/VmHWM:\s+(\d+)/.exec(readFileSync(`/proc/${pid}/status`, "utf8"))?.[1]),
  );
  return `${Math.round(Math.max(...kibs) / 1_024)} MiB`;
}

/** A cgroup can be removed only after its process has exited. */
async function stop(): Promise<void> {
  quotas.set(undefined);
  await lineup[Symbol.asyncDispose]();
  quotas.remove();
}

process.once("SIGINT", () => void stop().finally(() => process.exit(130)));
process.once("SIGTERM", () => void stop().finally(() => process.exit(143)));
try {
  await main();
} catch (error) {
  console.error(messageOf(error));
  process.exitCode = 1;
} finally {
  await stop();
}
