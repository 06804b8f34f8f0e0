import { execFileSync, spawnSync } from "node:child_process";
import { existsSync } from "node:fs";
import { readFile, writeFile } from "node:fs/promises";
import { delimiter, join } from "node:path";
import { KEY_MARK, VALUE_MARK, type HttpTarget } from "../load/template.ts";
import { ROOT } from "../root.ts";
import { needsConda } from "../../test/support/conda-tools.ts";
import { freePorts } from "../../test/support/processes/free-ports.ts";
import { launchEtcd } from "../../test/support/stores/etcd.ts";
import { Servers } from "../../test/support/stores/servers.ts";
import type { Contender, Refusal, Service } from "./contender.ts";

const MEMBERS = 3;
/** Quota of each member's database. The default of 2 GB would stop a long run with large values. */
const QUOTA_BYTES = 8 * 2 ** 30;

/** Paths of PEM files. */
interface TlsFiles {
  readonly ca: string;
  readonly cert: string;
  readonly key: string;
}

/**
 * Three members of etcd through its JSON gateway; the load goes to the leader, which is its best case. With `tls`, this
 * process's `fetch` must trust the CA. The data in `directory` is reused and kept.
 */
export async function startEtcd(
  tls?: TlsFiles,
  directory?: string,
): Promise<Contender & { readonly url: string; readonly urls: readonly string[] }> {
  const ports = await (directory === undefined ? freePorts(2 * MEMBERS) : portsOf(directory));
  const scheme = tls === undefined ? "http" : "https";
  const members = Array.from({ length: MEMBERS }, (_, index) => ({
    name: `m${index}`,
    clientUrl: `${scheme}://127.0.0.1:${ports[index]}`,
    peerUrl: `${scheme}://127.0.0.1:${ports[MEMBERS + index]}`,
  }));
  return Servers.launch({ data: directory }, async (servers) => {
    await launchEtcd(servers, members, flagsOf(tls));
    const url = await leaderOf(members.map(({ clientUrl }) => clientUrl));
    return {
      name: "etcd",
      promise: "3 members, fsync on a majority; reads linearizable (r=one: serializable)",
      pids: servers.pids,
      folders: members.map(({ name }) => servers.directory(name)),
      ownStorage: true,
      url,
      urls: members.map(({ clientUrl }) => clientUrl),
      target: (service: Service) => etcdTarget(url, service),
    };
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

function flagsOf(tls: TlsFiles | undefined): readonly string[] {
  const options = {
    "quota-backend-bytes": String(QUOTA_BYTES),
    "log-level": "error",
    ...(tls && {
      "cert-file": tls.cert,
      "key-file": tls.key,
      "peer-cert-file": tls.cert,
      "peer-key-file": tls.key,
      "peer-trusted-ca-file": tls.ca,
      "peer-client-cert-auth": "true",
    }),
  };
  return Object.entries(options).map(([name, value]) => `--${name}=${value}`);
}

export function etcdTarget(url: string, { quorum, valueBytes }: Service): HttpTarget | Refusal {
  if (quorum === "all") return { why: "etcd acknowledges by majority: it has no 'all'" };
  // The gateway decodes base64, so etcd stores `valueBytes` random bytes.
  const valueChars = Math.ceil((valueBytes * 4) / 3);
  const padding = "=".repeat((4 - (valueChars % 4)) % 4);
  const serializable = quorum === "one" ? ',"serializable":true' : "";
  const headers = { "Content-Type": "application/json" };
  return {
    kind: "http",
    url,
    get: {
      method: "POST",
      path: "/v3/kv/range",
      headers,
      body: `{"key":"${KEY_MARK}"${serializable}}`,
    },
    put: {
      method: "POST",
      path: "/v3/kv/put",
      headers,
      body: `{"key":"${KEY_MARK}","value":"${VALUE_MARK}${padding}"}`,
      valueChars,
    },
    encodeKey: (key) => Buffer.from(key).toString("base64"),
  };
}

interface MemberStatus {
  readonly header: { readonly member_id: string };
  readonly leader: string;
}

async function leaderOf(clients: readonly string[]): Promise<string> {
  for (const url of clients) {
    const response = await fetch(`${url}/v3/maintenance/status`, { method: "POST", body: "{}" });
    const { header, leader } = (await response.json()) as MemberStatus;
    if (header.member_id === leader) return url;
  }
  throw new Error("no member of etcd leads");
}
