import { execFileSync, spawnSync } from "node:child_process";
import { existsSync } from "node:fs";
import { readFile, writeFile } from "node:fs/promises";
import { delimiter, join } from "node:path";
import { ROOT } from "../root.ts";
import { needsConda } from "../../test/support/conda-tools.ts";
import { freePorts } from "../../test/support/processes/free-ports.ts";
import { launchEtcd } from "../../test/support/stores/etcd.ts";
import { Servers } from "../../test/support/stores/servers.ts";
import type { Contender } from "./contender.ts";

const MEMBERS = 3;
/** Quota of each member's database. The default of 2 GB would stop a long run with large values. */
const QUOTA_BYTES = 8 * 2 ** 30;

export interface Etcd extends Contender {
  /** The client URL of the leader. */
  readonly url: string;
  readonly urls: readonly string[];
}

/** Three members of etcd. The data in `directory` is reused and kept. */
export async function startEtcd(directory?: string): Promise<Etcd> {
  const ports = await (directory === undefined ? freePorts(2 * MEMBERS) : portsOf(directory));
  const members = Array.from({ length: MEMBERS }, (_, index) => ({
    name: `m${index}`,
    clientUrl: `http://127.0.0.1:${ports[index]}`,
    peerUrl: `http://127.0.0.1:${ports[MEMBERS + index]}`,
  }));
  return Servers.launch({ data: directory }, async (servers) => {
    await launchEtcd(servers, members, [
      `--quota-backend-bytes=${QUOTA_BYTES}`,
      "--log-level=error",
    ]);
    const urls = members.map(({ clientUrl }) => clientUrl);
    return { pids: servers.pids, url: await leaderOf(urls), urls };
  });
}

/**
 * Makes sure that `etcd` is on `PATH`. If it is not, installs the newest that this machine can get into `.tools`.
 *
 * @returns its version
 */
export function provideEtcd(): string {
  if (spawnSync("etcd", ["--version"]).error !== undefined) {
    const prefix = join(ROOT, ".tools", "etcd-debian");
    const isUnpacked = (): boolean => existsSync(join(prefix, "bin", "etcd"));
    if (!isUnpacked()) spawnSync(join(ROOT, ".ci", "newest-etcd"), [prefix]);
    if (isUnpacked()) process.env["PATH"] += delimiter + join(prefix, "bin");
    else if (!needsConda("etcd")) {
      throw new Error(
        "this benchmark needs 'etcd' on PATH. Download it from https://github.com/etcd-io/etcd/releases, or " +
          "install micromamba, with which the benchmark gets it from conda-forge",
      );
    }
  }
  const output = execFileSync("etcd", ["--version"], { encoding: "utf8" });
  return /\d+\.\d+\.\d+/.exec(output)?.[0] ?? "of an unknown version";
}

/** The revision of the store, which each write and each writing transaction increases by one. */
export async function revisionOf(url: string): Promise<number> {
  const response = await fetch(`${url}/v3/kv/range`, { method: "POST", body: '{"key":"AA=="}' });
  const { header } = (await response.json()) as { readonly header: { readonly revision: string } };
  return Number(header.revision);
}

/** Members store each other's addresses, so they must restart on the same ports. */
async function portsOf(data: string): Promise<readonly number[]> {
  const file = join(data, "ports.json");
  if (!existsSync(file)) await writeFile(file, JSON.stringify(await freePorts(2 * MEMBERS)));
  return JSON.parse(await readFile(file, "utf8")) as number[];
}

interface MemberStatus {
  readonly header: { readonly member_id: string };
  readonly leader: string;
}

export async function leaderOf(clients: readonly string[]): Promise<string> {
  for (const url of clients) {
    const response = await fetch(`${url}/v3/maintenance/status`, { method: "POST", body: "{}" });
    const { header, leader } = (await response.json()) as MemberStatus;
    if (header.member_id === leader) return url;
  }
  throw new Error("no member of etcd leads");
}
