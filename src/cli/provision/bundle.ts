// A bundle is a directory with everything that one node needs. It contains no paths, so it can be copied anywhere.
import { X509Certificate } from "node:crypto";
import { existsSync } from "node:fs";
import { join, resolve } from "node:path";
import type { Config } from "../../core/config/config.ts";
import type { OptionTexts } from "../../core/config/parse-config.ts";
import { hostsOf } from "../../node/io/files/certificate-chain.ts";
import { CliError, EXIT } from "../exit-code.ts";
import { readText } from "../files/read-text.ts";
import { parseConfigFile, parseServeOptions } from "../serve-options.ts";

/** The files of every bundle, by the option of `kv serve` that each supplies. */
export const BUNDLE_FILES = {
  config: "node.json",
  tlsCert: "node.pem",
  tlsKey: "node.key",
  tlsCa: "ca.pem",
  secretFile: "secret",
  initialUsers: "initial-users.json",
} as const;

/** The bundles of a rebuilt directory lack these at first, and the node keeps those that it has. */
export const KEY_PAIR: readonly string[] = [BUNDLE_FILES.tlsCert, BUNDLE_FILES.tlsKey];

/** A bundle gets this file with the first rotation of the cluster's secret. */
export const FORMER_SECRET_FILE = "secret-former";

/** Where nginx runs, unless that is the default. No node reads it, but `kv init --recover` has no other source. */
export const PROXY_FILE = "proxy.json";

/** Starts with the time of the bundle's last change. Bundles of release 0.9.0 lack it. */
export const REVISION_FILE = "revision";

/** @returns 0 without a revision */
export function revisionOf(text: string | undefined): number {
  return Date.parse(text?.split(" ")[0] ?? "") || 0;
}

export interface Bundle extends Pick<Config, "id" | "role" | "clusterId" | "listen"> {
  /** The name or IP address by which others reach the node. */
  readonly host: string;
  /** Undefined for a coordinator-only node. */
  readonly peerListen: Config["peerListen"] | undefined;
}

/**
 * @param keyPairFolder where the node's certificate and key are
 * @throws CliError or KvError that names the missing or invalid file or option
 */
export async function readBundle(directory: string, keyPairFolder = directory): Promise<Bundle> {
  const file = await bundleOptions(directory);
  const config = parseServeOptions({ flags: new Map(), env: {}, file });
  const advice = "Copy the bundle again. After `kv init --recover`, first finish `kv rotate DIR`.";
  for (const name of Object.values(BUNDLE_FILES))
    await readText(join(KEY_PAIR.includes(name) ? keyPairFolder : directory, name), advice);
  const certificate = await readCertificate(join(keyPairFolder, BUNDLE_FILES.tlsCert));
  const { id, role, clusterId, listen, peers } = config;
  // A coordinator-only node is not among the peers, but its host is the first name in its certificate.
  const [firstName = listen.host] = hostsOf(certificate);
  const host = peers.find((peer) => peer.id === id)?.address.host ?? canonicalHost(firstName);
  const peerListen = role === "member" ? config.peerListen : undefined;
  return { id, role, clusterId, host, listen, peerListen };
}

/** The options of `kv serve BUNDLE`. They take the place of a `--config` file. */
export async function bundleOptions(directory: string): Promise<OptionTexts> {
  const { config, ...files } = BUNDLE_FILES;
  const path = join(directory, config);
  const advice = "A bundle is one node's directory from `kv init`, such as prod/n1.";
  const own = parseConfigFile(await readText(path, advice), path);
  const implied = new Map<string, string>(Object.entries(files));
  if (own.get("role") !== "coordinator") implied.set("data", "data");
  if (existsSync(join(directory, FORMER_SECRET_FILE)))
    implied.set("secretFormerFile", FORMER_SECRET_FILE);
  const paths = [...implied].map(([option, name]) => [option, resolve(directory, name)] as const);
  return new Map([...paths, ...own]);
}

export async function readCertificate(path: string): Promise<X509Certificate> {
  return (await readCertificates(path))[0];
}

export async function readCertificates(
  path: string,
): Promise<readonly [X509Certificate, ...X509Certificate[]]> {
  const [first = "", ...others] =
    (await readText(path)).match(/-----BEGIN CERT.*?END CERTIFICATE-----/gs) ?? [];
  try {
    return [new X509Certificate(first), ...others.map((pem) => new X509Certificate(pem))];
  } catch {
    throw new CliError(EXIT.usage, `${path} contains no PEM certificate, or a corrupt one`);
  }
}

/** One spelling for each host: lower case, and the shortest form of an IPv6 address. */
export function canonicalHost(host: string): string {
  return host.includes(":")
    ? new URL(`http://[${host}]`).hostname.slice(1, -1)
    : host.toLowerCase();
}
