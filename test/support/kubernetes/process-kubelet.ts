import { randomInt } from "node:crypto";
import { mkdirSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { delimiter, dirname, join } from "node:path";
import process from "node:process";
import { setTimeout as sleep } from "node:timers/promises";
import { Agent, request } from "undici";
import { PREVIOUS_VERSION, previousRelease } from "../previous-release/release.ts";
import { OWNER_VARIABLE } from "../processes/cluster-node.ts";
import { KV_PATH, Subprocess, type ProcessResult } from "../processes/real-kv.ts";
import { PROJECT } from "../project.ts";
import type { Namespace } from "./namespace.ts";

const SYNC_EVERY_MS = 1_000;

/** Preloaded into each process in place of cluster DNS. No other name resolves. */
const RESOLVER = `
const dns = require("node:dns"), { readFileSync } = require("node:fs"), { lookup } = dns;
dns.lookup = (name, options, callback = options) => {
  const address = name.startsWith("127.") ? name : JSON.parse(readFileSync(__dirname + "/hosts.json"))[name];
  if (address !== undefined) return lookup(address, options === callback ? {} : options, callback);
  process.nextTick(callback, Object.assign(new Error("getaddrinfo ENOTFOUND " + name), { code: "ENOTFOUND" }));
};
require("node:module").syncBuiltinESMExports();`;

/** Takes the place of kubectl in shell scripts, because `kubectl exec` needs a real kubelet. */
const KUBECTL = `#!/bin/sh
PATH=\${PATH#*:}
case " $* " in *" exec "*) ;; *) exec kubectl "$@" ;; esac
while [ "$1" != exec ]; do shift; done
env="$(dirname "$0")/$2.env"
while [ "$1" != -- ]; do shift; done
shift
[ -e "$env" ] || { echo "error: container not found" >&2; exit 1; }
. "$env" && exec "$@"`;

interface Probe {
  readonly httpGet: { readonly path: string; readonly port: string; readonly scheme: string };
}

interface Container {
  readonly name: string;
  readonly image: string;
  readonly command?: readonly string[];
  readonly args: readonly string[];
  readonly env: readonly {
    readonly name: string;
    readonly value?: string;
    readonly valueFrom?: {
      readonly fieldRef?: { readonly fieldPath: string };
      readonly secretKeyRef?: { name: string; key: string; optional?: boolean };
    };
  }[];
  readonly ports?: readonly { readonly name: string; readonly containerPort: number }[];
  readonly volumeMounts: readonly { readonly name: string; readonly mountPath: string }[];
  readonly startupProbe?: Probe;
  readonly readinessProbe?: Probe;
  readonly livenessProbe?: Probe;
}

interface Volume {
  readonly name: string;
  readonly secret?: { secretName: string; items: readonly { key: string; path: string }[] };
  readonly projected?: object;
  readonly persistentVolumeClaim?: { readonly claimName: string };
}

type Labels = Readonly<Record<string, string>>;
type Metadata = { name: string; uid: string; labels: Labels; deletionTimestamp?: string };

interface Pod {
  readonly kind: "Pod";
  readonly metadata: Metadata;
  readonly spec: {
    readonly nodeName?: string;
    readonly subdomain?: string;
    readonly restartPolicy: string;
    readonly serviceAccountName: string;
    readonly containers: readonly [Container];
    readonly volumes: readonly Volume[];
  };
}

type Resource =
  | Pod
  | { kind: "Secret"; metadata: Metadata; data: Labels }
  | { kind: "Service"; metadata: Metadata; spec: { selector: Labels } };

interface Started {
  readonly pod: Pod;
  readonly address: string;
  readonly env: Labels;
  readonly process: Subprocess;
  reported?: string;
}

/**
 * Stands in for the kubelets: runs the command of each scheduled pod as a plain process with the pod's environment,
 * probes it, and reports its status. Each pod gets a loopback address, and each volume a directory.
 */
export class ProcessKubelet {
  readonly #namespace: Namespace;
  readonly #folder: string;
  readonly #network = `127.${randomInt(1, 255)}.${randomInt(1, 255)}`;
  readonly #started = new Map<string, Started>();
  /** A kubelet does not verify certificates in probes. */
  readonly #prober = new Agent({ connect: { rejectUnauthorized: false } });
  readonly #loop: Promise<void>;
  #resources: readonly Resource[] = [];
  #isStopped = false;
  /** The lowest number of ready members since the test last reset it. */
  fewestReady: number = Infinity;

  constructor(namespace: Namespace, folder: string) {
    this.#namespace = namespace;
    this.#folder = folder;
    writeFileSync(join(folder, "resolver.cjs"), RESOLVER);
    mkdirSync(join(folder, "bin"));
    writeFileSync(join(folder, "bin", "kubectl"), KUBECTL, { mode: 0o755 });
    this.#writeHosts();
    this.#loop = this.#run();
  }

  /** As `kubectl exec POD -- kv …`. */
  exec(pod: string, ...args: readonly string[]): Promise<ProcessResult> {
    return new Subprocess(args, { command: "kv", env: this.#newest(pod).env }).ended;
  }

  /** Runs an operator's shell commands in the project's root, with this namespace as the current one. */
  async shell(script: string): Promise<ProcessResult> {
    const { name, plane } = this.#namespace;
    await plane.kubectl(["config", "set-context", "--current", `--namespace=${name}`]);
    const PATH = join(this.#folder, "bin") + delimiter + (process.env["PATH"] ?? "");
    const env = { ...plane.clientEnv, PATH };
    return new Subprocess(["-ec", script], { command: "sh", cwd: PROJECT, env }).ended;
  }

  /** As `kubectl logs POD`. */
  logs(pod: string): string {
    const { stdout, stderr } = this.#newest(pod).process;
    return stdout + stderr;
  }

  folderOfClaim(claim: string): string {
    return join(this.#folder, "claims", claim);
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    try {
      await this.#loop;
    } finally {
      const processes = [...this.#started.values()].map((started) => started.process);
      for (const { child } of processes) child.kill("SIGKILL");
      await Promise.all([...processes.map(({ ended }) => ended), this.#prober.destroy()]);
    }
  }

  #newest(name: string): Started {
    const found = [...this.#started.values()].findLast(({ pod }) => pod.metadata.name === name);
    if (found === undefined) throw new Error(`the pod ${name} has not started`);
    return found;
  }

  async #run(): Promise<void> {
    while (!this.#isStopped) {
      const list = await this.#namespace.kubectl("get", "pods,secrets,services", "--output=json");
      this.#resources = (JSON.parse(list) as { items: readonly Resource[] }).items;
      const pods = this.#resources.filter((resource) => resource.kind === "Pod");
      const scheduled = pods.filter(({ spec }) => spec.nodeName !== undefined);
      await Promise.all(scheduled.map((pod) => this.#sync(pod)));
      this.#writeHosts();
      const ready = [...this.#started.values()].filter(
        ({ pod, reported, process: { child } }) =>
          pod.spec.subdomain !== undefined && reported === "Ready" && !child.killed,
      );
      this.fewestReady = Math.min(this.fewestReady, ready.length);
      await sleep(SYNC_EVERY_MS);
    }
  }

  async #sync(pod: Pod): Promise<void> {
    const { name, uid, deletionTimestamp } = pod.metadata;
    const started = this.#started.get(uid) ?? (await this.#start(pod));
    if (started === undefined) return;
    const { child } = started.process;
    const hasExited = child.exitCode !== null || child.signalCode !== null;
    if (deletionTimestamp !== undefined) {
      if (!child.killed) child.kill("SIGTERM");
      if (hasExited)
        await this.#namespace.kubectl(
          "delete",
          "pod",
          name,
          "--force",
          "--wait=false",
          "--ignore-not-found",
        );
      return;
    }
    const isReady = !hasExited && (await this.#passesProbes(started));
    const ending = child.exitCode === 0 ? "Succeeded" : "Failed";
    const phase = hasExited ? ending : "Running";
    const state = isReady ? "Ready" : phase;
    if (started.reported === state) return;
    const [container] = pod.spec.containers;
    const containerState = hasExited
      ? { terminated: { exitCode: child.exitCode ?? 137 } }
      : { running: { startedAt: new Date().toISOString() } };
    const containerStatuses = [{ name: container.name, ready: isReady, state: containerState }];
    // A crashed member stays in the phase Running, as in CrashLoopBackOff.
    const podPhase = pod.spec.restartPolicy === "Always" ? "Running" : phase;
    await this.#namespace.setStatus(name, podPhase, isReady, { containerStatuses });
    started.reported = state;
  }

  /** @returns undefined while a Secret of the pod's environment is missing */
  async #start(pod: Pod): Promise<Started | undefined> {
    const [container] = pod.spec.containers;
    const references = container.env.flatMap(({ valueFrom }) => valueFrom?.secretKeyRef ?? []);
    const exists = (name: string): boolean =>
      this.#resources.some(({ kind, metadata }) => kind === "Secret" && metadata.name === name);
    if (!references.every(({ name }) => exists(name))) return undefined;
    await this.#projectServiceAccount(pod);
    const kv = kvOfImage(container.image);
    const { host, port } = this.#namespace.plane.apiServer;
    const address = `${this.#network}.${this.#started.size + 1}`;
    const mounts = new Map(
      container.volumeMounts.map(({ name, mountPath }) => [mountPath, this.#mount(pod, name)]),
    );
    const mounted = new RegExp(`(?<![\\w/])(?:${[...mounts.keys()].join("|")})\\b`, "g");
    const localise = (text: string): string =>
      text.replaceAll(mounted, (path) => mounts.get(path) ?? path).replace("0.0.0.0", address);
    const env: Record<string, string> = {
      KUBERNETES_SERVICE_HOST: host,
      KUBERNETES_SERVICE_PORT: port,
      PATH: dirname(kv) + delimiter + (process.env["PATH"] ?? ""),
      NODE_OPTIONS: `--require=${join(this.#folder, "resolver.cjs")}`,
      [OWNER_VARIABLE]: String(process.pid),
    };
    for (const { name, value, valueFrom: { fieldRef, secretKeyRef } = {} } of container.env) {
      if (value !== undefined) env[name] = localise(value);
      if (fieldRef?.fieldPath === "metadata.name") env[name] = pod.metadata.name;
      const secret = secretKeyRef && this.#secret(secretKeyRef);
      if (secret !== undefined) env[name] = secret;
    }
    const [command = kv, ...args] = [
      ...(container.command ?? [kv]),
      ...container.args.map(localise),
    ];
    const started = { pod, address, env, process: new Subprocess(args, { command, env }) };
    this.#started.set(pod.metadata.uid, started);
    const envFile = join(this.#folder, "bin", `${pod.metadata.name}.env`);
    const exports = Object.entries(env).map(([name, value]) => `export ${name}='${value}'\n`);
    writeFileSync(envFile, exports.join(""));
    started.process.child.once("exit", () => rmSync(envFile, { force: true }));
    return started;
  }

  async #projectServiceAccount(pod: Pod): Promise<void> {
    const volume = pod.spec.volumes.find(({ projected }) => projected !== undefined);
    if (volume === undefined) return;
    const { name: namespace, plane } = this.#namespace;
    const token = await this.#namespace.kubectl("create", "token", pod.spec.serviceAccountName);
    for (const [file, text] of Object.entries({ token, namespace, "ca.crt": plane.apiServer.ca })) {
      writeFileSync(join(this.#mount(pod, volume.name), file), text);
    }
  }

  #mount(pod: Pod, name: string): string {
    const { secret, persistentVolumeClaim: claim } =
      pod.spec.volumes.find((volume) => volume.name === name) ?? {};
    const folder = claim
      ? this.folderOfClaim(claim.claimName)
      : join(this.#folder, pod.metadata.uid, name);
    mkdirSync(folder, { recursive: true });
    for (const { key, path } of secret?.items ?? []) {
      const text = this.#secret({ name: secret?.secretName ?? "", key }) ?? "";
      writeFileSync(join(folder, path), text, { mode: 0o440 });
    }
    return folder;
  }

  #secret(reference: { name: string; key: string; optional?: boolean }): string | undefined {
    const { name, key, optional = false } = reference;
    const secrets = this.#resources.filter((resource) => resource.kind === "Secret");
    const data = secrets.find(({ metadata }) => metadata.name === name)?.data[key];
    if (data !== undefined) return Buffer.from(data, "base64").toString();
    if (optional) return undefined;
    throw new Error(`the Secret ${name} has no key ${key}`);
  }

  async #passesProbes({ pod, address }: Started): Promise<boolean> {
    const [{ ports, startupProbe, livenessProbe, readinessProbe }] = pod.spec.containers;
    for (const probe of [startupProbe, livenessProbe, readinessProbe]) {
      if (probe === undefined) continue;
      const { scheme, port, path } = probe.httpGet;
      const number = ports?.find(({ name }) => name === port)?.containerPort;
      const url = `${scheme}://${address}:${number}${path}`;
      const response = await request(url, { dispatcher: this.#prober }).catch(() => undefined);
      await response?.body.dump();
      if (response?.statusCode !== 200) return false;
    }
    return true;
  }

  /** A pod with a subdomain has a name of its own, and a Service resolves to one of its ready pods. */
  #writeHosts(): void {
    const domain = `${this.#namespace.name}.svc`;
    const hosts: Record<string, string> = {};
    const services = this.#resources.filter((resource) => resource.kind === "Service");
    for (const {
      pod,
      address,
      reported,
      process: { child },
    } of this.#started.values()) {
      if (child.killed) continue;
      for (const { metadata, spec } of services) {
        const { name, labels } = pod.metadata;
        if (Object.entries(spec.selector).some(([key, value]) => labels[key] !== value)) continue;
        if (pod.spec.subdomain === metadata.name)
          hosts[`${name}.${metadata.name}.${domain}`] = address;
        if (reported === "Ready") hosts[`${metadata.name}.${domain}`] = address;
      }
    }
    const file = join(this.#folder, "hosts.json");
    writeFileSync(`${file}.new`, JSON.stringify(hosts));
    renameSync(`${file}.new`, file);
  }
}

/** The `kv` of the release that an image's tag names. */
function kvOfImage(image: string): string {
  return image.endsWith(`:${PREVIOUS_VERSION}`) ? previousRelease().kv : KV_PATH;
}
