import { existsSync } from "node:fs";
import { mkdtemp, readFile, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { KEY_MARK, VALUE_MARK } from "../load/template.ts";
import type { HttpTarget } from "../load/template.ts";
import { isOk, Started } from "../started.ts";
import { freePorts } from "../../test/support/processes/free-ports.ts";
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
): Promise<Contender & { readonly url: string }> {
  const data = directory ?? (await mkdtemp(join(tmpdir(), "quorate-bench-etcd-")));
  const ports = await portsOf(data);
  const members: Started[] = [];
  const stop = async (): Promise<void> => {
    await Promise.all(members.map((member) => member.stop()));
    if (directory === undefined) await rm(data, { recursive: true, force: true });
  };
  const scheme = tls === undefined ? "http" : "https";
  const clients = ports.slice(0, MEMBERS).map((port) => `${scheme}://127.0.0.1:${port}`);
  const peers = ports.slice(MEMBERS).map((port) => `${scheme}://127.0.0.1:${port}`);
  try {
    for (const index of clients.keys()) {
      members.push(await Started.spawn("etcd", memberArgs(index, { clients, peers, data, tls })));
    }
    for (const [index, member] of members.entries()) {
      await member.ready(() => isOk(`${clients[index]}/health`));
    }
    const url = await leaderOf(clients);
    return {
      name: "etcd",
      promise: "3 members, fsync on a majority; reads linearizable (r=one: serializable)",
      pids: members.map(({ pid }) => pid),
      folders: [data],
      ownStorage: true,
      url,
      target: (service) => etcdTarget(url, service),
      stop,
    };
  } catch (error) {
    await stop();
    throw error;
  }
}

/** Members store each other's addresses, so they must restart on the same ports. */
async function portsOf(data: string): Promise<readonly number[]> {
  const file = join(data, "ports.json");
  if (!existsSync(file)) await writeFile(file, JSON.stringify(await freePorts(2 * MEMBERS)));
  return JSON.parse(await readFile(file, "utf8")) as number[];
}

function memberArgs(
  index: number,
  all: {
    clients: readonly string[];
    peers: readonly string[];
    data: string;
    tls: TlsFiles | undefined;
  },
): readonly string[] {
  const client = all.clients[index] ?? "";
  const peer = all.peers[index] ?? "";
  const cluster = all.peers.map((url, member) => `m${member}=${url}`).join(",");
  const options = {
    name: `m${index}`,
    "data-dir": join(all.data, `m${index}`),
    "listen-client-urls": client,
    "advertise-client-urls": client,
    "listen-peer-urls": peer,
    "initial-advertise-peer-urls": peer,
    "initial-cluster": cluster,
    "initial-cluster-state": "new",
    "quota-backend-bytes": String(QUOTA_BYTES),
    "log-level": "error",
    ...(all.tls && {
      "cert-file": all.tls.cert,
      "key-file": all.tls.key,
      "peer-cert-file": all.tls.cert,
      "peer-key-file": all.tls.key,
      "peer-trusted-ca-file": all.tls.ca,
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
