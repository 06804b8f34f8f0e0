import { execFileSync, spawnSync } from "node:child_process";
import { existsSync } from "node:fs";
import { readFile, writeFile } from "node:fs/promises";
import { delimiter, join } from "node:path";
import { PROJECT } from "../../test/support/project.ts";
import { needsConda } from "../../test/support/conda-tools.ts";
import { freePorts } from "../../test/support/processes/free-ports.ts";
import { NODE_NAMES } from "../../test/support/proxy/proxy-tls.ts";
import { launchEtcd, type EtcdMember } from "../../test/support/stores/etcd.ts";
import { Servers } from "../../test/support/stores/servers.ts";
import { KEY_MARK, VALUE_MARK, type HttpTarget } from "../load/template.ts";
import type { Contender } from "./contender.ts";
import type { Credentials } from "./credentials.ts";

const MEMBERS = 3;
/** Quota of each member's database. The default of 2 GB would stop a long run with large values. */
const QUOTA_BYTES = 8 * 2 ** 30;

export interface Etcd extends Contender {
  /** The HTTP URL of the leader. */
  readonly url: string;
  readonly urls: readonly string[];
  readonly grpc: { readonly leader: string; readonly members: readonly string[] };
  /** With TLS: the CA certificate, as PEM. */
  readonly ca?: string;
}

/** Three members of etcd. The data in `directory` is reused and kept. */
export async function startEtcd(directory?: string): Promise<Etcd> {
  const ports = await (directory === undefined ? freePorts(2 * MEMBERS) : portsOf(directory));
  const members = Array.from({ length: MEMBERS }, (_, index) => ({
    name: `m${index}`,
    clientUrl: `http://127.0.0.1:${ports[index]}`,
    peerUrl: `http://127.0.0.1:${ports[MEMBERS + index]}`,
  }));
  return launch(members, [], directory);
}

/**
 * With TLS for clients and mutual TLS between members, but without users. HTTP has its own port, as etcd recommends:
 * on a shared TLS port, gRPC would run inside Go's slower HTTP server.
 */
export async function startSecureEtcd({ authority, ca }: Credentials): Promise<Etcd> {
  const { stdout, stderr } = spawnSync("etcd", ["--help"], { encoding: "utf8" });
  if (!(stdout + stderr).includes("--listen-client-http-urls"))
    throw new Error(
      "the etcd on PATH is too old: it has no --listen-client-http-urls. `.ci/newest-etcd DIR` gets a newer one",
    );
  const ports = await freePorts(3 * MEMBERS);
  const members = Array.from({ length: MEMBERS }, (_, index) => ({
    name: `m${index}`,
    clientUrl: `https://127.0.0.1:${ports[index]}`,
    peerUrl: `https://127.0.0.1:${ports[MEMBERS + index]}`,
    httpUrl: `https://127.0.0.1:${ports[2 * MEMBERS + index]}`,
  }));
  const { cert, key } = authority.issue(NODE_NAMES, "etcd");
  const etcd = await launch(members, [
    `--cert-file=${cert}`,
    `--key-file=${key}`,
    `--peer-cert-file=${cert}`,
    `--peer-key-file=${key}`,
    `--peer-trusted-ca-file=${authority.ca}`,
    "--peer-client-cert-auth",
  ]);
  return { ...etcd, ca };
}

function launch(
  members: readonly EtcdMember[],
  flags: readonly string[],
  data?: string,
): Promise<Etcd> {
  return Servers.launch({ data }, async (servers) => {
    await launchEtcd(servers, members, [
      `--quota-backend-bytes=${QUOTA_BYTES}`,
      "--log-level=error",
      ...flags,
    ]);
    const urls = members.map(({ clientUrl, httpUrl }) => httpUrl ?? clientUrl);
    const url = await leaderOf(urls);
    const grpcUrls = members.map(({ clientUrl }) => clientUrl);
    const grpc = { leader: grpcUrls[urls.indexOf(url)] ?? url, members: grpcUrls };
    return { pids: servers.pids, url, urls, grpc };
  });
}

/** The leader's JSON gateway. It decodes keys and values, so the names of the keys must be valid base64. */
export function gatewayTarget({ url, ca }: Etcd, valueBytes: number): HttpTarget {
  const post = { method: "POST", headers: { "Content-Type": "application/json" } } as const;
  const remainder = Buffer.alloc(valueBytes % 3).toString("base64");
  return {
    url,
    ca,
    get: { ...post, path: "/v3/kv/range", body: `{"key":"${KEY_MARK}"}` },
    put: {
      ...post,
      path: "/v3/kv/put",
      body: `{"key":"${KEY_MARK}","value":"${VALUE_MARK}${remainder}"}`,
      valueChars: Math.floor(valueBytes / 3) * 4,
    },
  };
}

/**
 * Makes sure that `etcd` is on `PATH`. If it is not, installs the newest that this machine can get into `.tools`.
 *
 * @returns its version
 */
export function provideEtcd(): string {
  if (spawnSync("etcd", ["--version"]).error !== undefined) {
    const prefix = join(PROJECT, ".tools", "etcd-debian");
    const isUnpacked = (): boolean => existsSync(join(prefix, "bin", "etcdctl"));
    if (!isUnpacked()) spawnSync(join(PROJECT, ".ci", "newest-etcd"), [prefix]);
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
