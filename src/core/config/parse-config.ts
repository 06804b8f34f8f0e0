import { addressText, type Address } from "../address.ts";
import {
  flagOf,
  NO_SECRET,
  OPTION_NAMES,
  OPTIONS,
  variableOf,
  type Config,
  type OptionName,
} from "./config.ts";
import { KvError } from "../errors.ts";
import { parseNodeId } from "../ids.ts";
import { divideStorageMemory } from "../limits/storage-memory.ts";

/** Raw option values from one source, by option name. */
export type OptionTexts = ReadonlyMap<string, string>;

/**
 * Merges the sources (flag over variable over file over default) and validates the result.
 *
 * @throws KvError `option-invalid`, `secret-required`; the detail names the option and its source
 */
export function parseConfig(sources: {
  flags: OptionTexts;
  variables: OptionTexts;
  file: OptionTexts;
}): Config {
  const layers = [
    { texts: sources.flags, displayName: flagOf },
    { texts: sources.variables, displayName: variableOf },
    { texts: sources.file, displayName: (name: OptionName) => `'${name}' in the file` },
  ];
  for (const { texts } of layers) {
    for (const name of texts.keys()) {
      if (!Object.hasOwn(OPTIONS, name)) {
        throw new KvError("option-invalid", `there is no option '${name}'`);
      }
    }
  }
  const values = new Map<OptionName, unknown>();
  for (const name of OPTION_NAMES) {
    const layer = layers.find(({ texts }) => texts.has(name));
    if (layer === undefined) {
      values.set(name, OPTIONS[name].default);
      continue;
    }
    try {
      values.set(name, OPTIONS[name].parse(layer.texts.get(name) ?? ""));
    } catch (error) {
      if (!(error instanceof KvError)) throw error;
      throw new KvError(
        "option-invalid",
        `${layer.displayName(name)}: ${error.message}`,
        {},
        { cause: error },
      );
    }
  }
  // The record cache defaults to a share of the storage memory, which may itself have been set.
  if (!layers.some(({ texts }) => texts.has("recordCacheBytes"))) {
    const { recordCacheBytes } = divideStorageMemory(Number(values.get("storageMemoryBytes")));
    values.set("recordCacheBytes", recordCacheBytes);
  }
  if (values.get("role") === "coordinator") {
    // `--workers 0` is accepted, because a deployment may turn workers off for all of its nodes at once.
    const isOff = (name: OptionName): boolean => name === "workers" && values.get(name) === 0;
    const unused = UNUSED_BY_COORDINATORS.find(
      (name) => !isOff(name) && layers.some(({ texts }) => texts.has(name)),
    );
    if (unused !== undefined) throw new KvError("option-invalid", unusedOption(unused));
    // Placeholders for the two required options that a coordinator-only node does not need.
    values.set("id", values.get("id") ?? parseNodeId("coordinator"));
    values.set("data", "");
  }
  for (const name of ["id", "peers", "data"] as const) {
    if (values.get(name) === undefined) {
      throw new KvError("option-invalid", `${flagOf(name)} (or ${variableOf(name)}) is required`);
    }
  }
  const config = Object.fromEntries(values) as unknown as Config;
  checkRelations(config);
  // The rest protects the peer port, which a coordinator-only node does not have.
  if (config.role === "coordinator") return config;
  const hasNoSecret = config.secret === undefined && config.secretFile === undefined;
  // `--secret-former none` means "also admit peers without a secret", for a cluster that introduces one.
  if (hasNoSecret || config.secretFormer === NO_SECRET) {
    const why = hasNoSecret ? "no secret is set" : `${flagOf("secretFormer")} ${NO_SECRET} is set`;
    checkWithoutSecret(config, why, (name) => {
      const layer = layers.find(({ texts }) => texts.has(name));
      return layer?.displayName(name) ?? flagOf(name);
    });
  }
  return config;
}

/** The first of each pair is at most the second. */
const ORDERED_PAIRS = [
  ["requestTimeoutMs", "requestTimeoutMaxMs"],
  ["clientHeadersTimeoutMs", "clientRequestTimeoutMs"],
  ["peerSuspectAfterMinMs", "peerSuspectAfterMaxMs"],
] as const;

/** The first of each pair requires the second. */
const REQUIRED_PAIRS = [
  ["tlsCert", "tlsKey"],
  ["tlsKey", "tlsCert"],
  ["tlsCa", "tlsCert"],
] as const;

/** Options for storage, workers and the peer port, none of which a coordinator-only node has. */
export const UNUSED_BY_COORDINATORS: readonly OptionName[] = [
  "data",
  "peerListen",
  "workers",
  "acceptDataLoss",
  "salvage",
  "commitQueueBytesMax",
  "storageMemoryBytes",
  "recordCacheBytes",
  "diskFreeBytesMin",
  "resyncBytesPerSecond",
  "antiEntropyKeysPerSecond",
  "antiEntropyEveryMs",
  "forgetAfterMs",
  "finaliseAfterMs",
];

function unusedOption(name: OptionName): string {
  if (name === "workers")
    return `${flagOf(name)} is only for members: start more coordinator-only nodes instead`;
  return `${flagOf(name)} is not for a node of ${flagOf("role")} coordinator, which stores no data and accepts no peer connections`;
}

function checkRelations(config: Config): void {
  const isNamed = config.peers.some((peer) => peer.id === config.id);
  // `--peers` lists the members, so it must name a member, and must not name a coordinator-only node.
  if (isNamed !== (config.role === "member")) {
    const does = isNamed ? "names" : "does not name";
    const why = isNamed ? ", which is not a member" : "";
    const detail = `${flagOf("peers")} ${does} this node, '${config.id}'${why}`;
    throw new KvError("option-invalid", detail);
  }
  for (const [lower, upper] of ORDERED_PAIRS) {
    if (config[lower] > config[upper]) {
      throw new KvError(
        "option-invalid",
        `${flagOf(lower)} exceeds ${flagOf(upper)} (${config[lower]} is more than ${config[upper]}); lower the first or raise the second`,
      );
    }
  }
  for (const [input, needed] of REQUIRED_PAIRS) {
    if (config[input] !== undefined && config[needed] === undefined) {
      throw new KvError("option-invalid", `${flagOf(input)} needs ${flagOf(needed)}`);
    }
  }
  if (config.tlsOptional !== "none" && config.tlsCert === undefined) {
    throw new KvError("option-invalid", `${flagOf("tlsOptional")} needs ${flagOf("tlsCert")}`);
  }
  if (config.tlsCa === undefined) checkWithoutCa(config);
  checkSecrets(config);
}

function checkSecrets(config: Config): void {
  const [current, previous] = (["secret", "secretFormer"] as const).map((name) => {
    const file = `${name}File` as const;
    if (config[name] !== undefined && config[file] !== undefined) {
      throw new KvError(
        "option-invalid",
        `${flagOf(name)} and ${flagOf(file)} are both given; use only one of them`,
      );
    }
    return config[name] ?? config[file];
  });
  if (current === undefined && previous !== undefined) {
    const detail = `a previous secret (${flagOf("secretFormer")}) needs a current one (${flagOf("secret")})`;
    throw new KvError("option-invalid", detail);
  }
}

/**
 * Without a secret, anyone who reaches the peer port can read and write everything. So this rejects a port that is not
 * on loopback, and options that would protect only the client port.
 *
 * @param why the option or omission that admits peers without a secret, for the error message
 * @param displayName how an option was given, since a variable may have been meant for another command
 */
function checkWithoutSecret(
  { peerListen, tlsClients, users }: Config,
  why: string,
  displayName: (name: OptionName) => string,
): void {
  const port = `${flagOf("peerListen")} ${addressText(peerListen)}`;
  if (!isLoopback(peerListen)) {
    throw new KvError("secret-required", `${port} can be reached from other machines, but ${why}`);
  }
  const guards = [
    ...(users === undefined ? [] : [`${displayName("users")} (${users})`]),
    ...(tlsClients === "verified" ? [`${displayName("tlsClients")} (verified)`] : []),
  ];
  if (guards.length === 0) return;
  throw new KvError(
    "secret-required",
    `${guards.join(" and ")} would protect only the client port: without a secret, every process on this machine may read and write all keys at ${port}`,
  );
}

function checkWithoutCa({ peers, role, tlsCert, tlsClients, workers }: Config): void {
  const ca = flagOf("tlsCa");
  if (tlsClients === "verified") {
    throw new KvError("option-invalid", `${flagOf("tlsClients")} verified needs ${ca}`);
  }
  // `auto` passes, because it starts no worker processes if there is a certificate but no CA.
  if (tlsCert !== undefined && workers !== 0 && workers !== "auto") {
    const why = "the member and its workers verify each other's certificates";
    throw new KvError("option-invalid", `${flagOf("workers")} with TLS needs ${ca}: ${why}`);
  }
  // Only the member of a single-node cluster has no peer to verify.
  if (tlsCert !== undefined && (peers.length > 1 || role === "coordinator")) {
    const why = "the members verify each other's certificates";
    throw new KvError("option-invalid", `${flagOf("tlsCert")} needs ${ca}: ${why}`);
  }
}

export function isLoopback({ host }: Address): boolean {
  return host === "localhost" || host === "::1" || /^127(\.\d{1,3}){3}$/.test(host);
}
