import { spawnSync } from "node:child_process";
import { startBareServer } from "../contenders/bare.ts";
import type { Contender } from "../contenders/contender.ts";
import { startEtcd } from "../contenders/etcd.ts";
import { startFronted } from "../contenders/nginx.ts";
import { everyNodeOf, startAsync, startCluster, startStrong } from "../contenders/quorate.ts";
import { startNats } from "../contenders/nats.ts";
import { startRedis } from "../contenders/redis.ts";
import type { CompareOptions } from "./options.ts";

/** A contender that does not take part, and why. */
export interface Absence {
  readonly name: string;
  readonly why: string;
}

export interface Lineup {
  readonly contenders: readonly Contender[];
  readonly absent: readonly Absence[];
}

const PROGRAMS = [
  { name: "Quorate, all nodes", program: "wrk", debian: "wrk" },
  { name: "Quorate, nginx", program: "nginx", debian: "nginx-light" },
  { name: "etcd", program: "etcd", debian: "etcd-server" },
  { name: "NATS KV", program: "nats-server", debian: "nats-server" },
  { name: "Redis", program: "redis-server", debian: "redis-server" },
] as const;

/**
 * Starts the installed contenders. Each is added to `running` immediately, so that the caller can
 * stop it.
 */
export async function startLineup(
  { port, only }: CompareOptions,
  running: Contender[],
): Promise<Lineup> {
  const absent: Absence[] = [];
  const wanted = (name: string): boolean => {
    const why = whyAbsent(name, only);
    if (why !== undefined) absent.push({ name, why });
    return why === undefined;
  };
  const add = async (starting: Promise<Contender>): Promise<void> => {
    running.push(await starting);
  };
  if (wanted("bare node:http")) await add(startBareServer());
  const shared = wanted("Quorate, all nodes");
  const fronted = wanted("Quorate, nginx");
  const strong = wanted("Quorate, strong");
  const unsynced = wanted("Quorate, async");
  // These four need the cluster even if it is not selected itself.
  if (wanted("Quorate") || shared || fronted || strong || unsynced) {
    const cluster = await startCluster(port);
    running.push(cluster);
    if (shared) running.push(everyNodeOf(cluster));
    if (strong) await add(startStrong(cluster));
    if (unsynced) await add(startAsync(cluster));
    if (fronted) await add(startFronted(cluster));
  }
  if (wanted("etcd")) await add(startEtcd());
  if (wanted("NATS KV")) await add(startNats());
  if (wanted("Redis")) await add(startRedis());
  const contenders = running.filter(({ name }) => !absent.some((one) => one.name === name));
  return { contenders, absent };
}

function whyAbsent(name: string, only: readonly string[]): string | undefined {
  if (only.length > 0 && !only.includes(name)) return "not asked for by --only";
  const needed = PROGRAMS.find((one) => one.name === name);
  if (needed === undefined || isInstalled(needed.program)) return undefined;
  return `'${needed.program}' is not on PATH (Debian: apt-get install ${needed.debian})`;
}

export function isInstalled(program: string): boolean {
  return spawnSync(program, ["--version"]).error === undefined;
}
