import { spawn } from "node:child_process";
import { generateKeyPairSync, randomBytes } from "node:crypto";
import { closeSync, mkdtempSync, openSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";
import { setTimeout as sleep } from "node:timers/promises";
import { OWNER_VARIABLE } from "../processes/cluster-node.ts";
import { freePorts } from "../processes/free-ports.ts";
import { folderPrefix } from "../processes/leftovers.ts";
import { Subprocess } from "../processes/real-kv.ts";

const LOOPBACK = "127.0.0.1";
const POLL_MS = 250;
/** Only ends a hang: the API server needs over a minute to start on a busy machine. */
const WAIT_TIMEOUT_MS = 240_000;
const LOG_TAIL_CHARS = 2_000;

/** The timeout for a hook that starts a control plane. */
export const START_TIMEOUT_MS = 2 * WAIT_TIMEOUT_MS;

export interface ControlPlaneOptions {
  /** Starts only etcd and the API server, which validate and store objects but act on none. */
  readonly apiServerOnly?: boolean;
}

/**
 * A real Kubernetes control plane on loopback. It has no kubelet, so no pod runs.
 * A suite that uses it needs `needsConda("kubernetes-server", "kubernetes-client", "etcd")`.
 */
export class ControlPlane implements AsyncDisposable {
  readonly #folder = mkdtempSync(folderPrefix("test"));
  readonly #kubeconfig = join(this.#folder, "kubeconfig");
  readonly #stops: (() => Promise<void>)[] = [];
  #failure: Error | undefined;
  #port = "";

  private constructor() {}

  static async start(options: ControlPlaneOptions = {}): Promise<ControlPlane> {
    const plane = new ControlPlane();
    try {
      await plane.#startApiServer();
      if (options.apiServerOnly !== true) await plane.#startControllers();
      return plane;
    } catch (error) {
      await plane.stop();
      throw error;
    }
  }

  /** @returns the standard output. @throws with the error output if kubectl fails. */
  kubectl(args: readonly string[], stdin = ""): Promise<string> {
    return this.#runClient("kubectl", args, stdin);
  }

  /** As `kubectl`. Also needs the package `kubernetes-helm`. */
  helm(args: readonly string[], stdin = ""): Promise<string> {
    return this.#runClient("helm", args, stdin);
  }

  /** The environment in which kubectl and helm use this control plane. */
  get clientEnv(): Readonly<Record<string, string>> {
    const cache = join(this.#folder, "cache");
    return { KUBECONFIG: this.#kubeconfig, KUBECACHEDIR: cache, XDG_CACHE_HOME: cache };
  }

  /** What a pod needs to reach the API server. */
  get apiServer(): { readonly host: string; readonly port: string; readonly ca: string } {
    const ca = readFileSync(join(this.#folder, "apiserver.crt"), "utf8");
    return { host: LOOPBACK, port: this.#port, ca };
  }

  /** Retries an assertion until it passes, and fails at once if a server has exited. */
  async eventually<T>(assertion: () => Promise<T>): Promise<T> {
    const deadline = performance.now() + WAIT_TIMEOUT_MS;
    for (;;) {
      if (this.#failure !== undefined) throw this.#failure;
      try {
        return await assertion();
      } catch (error) {
        if (performance.now() > deadline) throw error;
      }
      await sleep(POLL_MS);
    }
  }

  async stop(): Promise<void> {
    await Promise.all(this.#stops.splice(0).map((stop) => stop()));
    rmSync(this.#folder, { recursive: true, force: true });
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.stop();
  }

  async #startApiServer(): Promise<void> {
    const [etcdPort, etcdPeerPort, port] = await freePorts(3);
    this.#port = String(port);
    const [etcd, etcdPeer] = [etcdPort, etcdPeerPort].map((each) => `http://${LOOPBACK}:${each}`);
    const { key, tokens } = this.#writeCredentials(`https://${LOOPBACK}:${port}`);
    this.#startServer("etcd", [
      `--data-dir=${join(this.#folder, "etcd")}`,
      `--listen-client-urls=${etcd}`,
      `--advertise-client-urls=${etcd}`,
      `--listen-peer-urls=${etcdPeer}`,
      `--initial-advertise-peer-urls=${etcdPeer}`,
      `--initial-cluster=default=${etcdPeer}`,
    ]);
    this.#startServer("kube-apiserver", [
      `--etcd-servers=${etcd}`,
      `--bind-address=${LOOPBACK}`,
      `--advertise-address=${LOOPBACK}`,
      `--secure-port=${port}`,
      `--cert-dir=${this.#folder}`,
      "--endpoint-reconciler-type=none",
      `--token-auth-file=${tokens}`,
      "--authorization-mode=RBAC",
      "--service-cluster-ip-range=10.96.0.0/24",
      `--service-account-issuer=https://${LOOPBACK}`,
      `--service-account-key-file=${key}`,
      `--service-account-signing-key-file=${key}`,
    ]);
    await this.eventually(() => this.kubectl(["get", "--raw", "/readyz"]));
    await this.eventually(() => this.kubectl(["get", "namespace", "default"]));
  }

  async #startControllers(): Promise<void> {
    const common = [
      `--kubeconfig=${this.#kubeconfig}`,
      `--bind-address=${LOOPBACK}`,
      "--secure-port=0",
      "--leader-elect=false",
    ];
    this.#startServer("kube-controller-manager", [
      ...common,
      // That controller would mark every node unreachable, because no kubelet reports.
      "--controllers=*,-node-lifecycle-controller",
      `--flex-volume-plugin-dir=${join(this.#folder, "flex")}`,
    ]);
    this.#startServer("kube-scheduler", common);
    await this.eventually(() => this.kubectl(["get", "serviceaccount", "default"]));
  }

  /** Writes the key that signs service account tokens, an administrator's token and the kubeconfig. */
  #writeCredentials(server: string): { key: string; tokens: string } {
    const [key, tokens] = [join(this.#folder, "signing.key"), join(this.#folder, "tokens.csv")];
    const { privateKey } = generateKeyPairSync("rsa", { modulusLength: 2048 });
    writeFileSync(key, privateKey.export({ type: "pkcs1", format: "pem" }));
    const token = randomBytes(16).toString("hex");
    writeFileSync(tokens, `${token},admin,admin,system:masters\n`);
    const cluster = { server, "certificate-authority": join(this.#folder, "apiserver.crt") };
    const config = {
      apiVersion: "v1",
      kind: "Config",
      clusters: [{ name: "test", cluster }],
      users: [{ name: "test", user: { token } }],
      contexts: [{ name: "test", context: { cluster: "test", user: "test" } }],
      "current-context": "test",
    };
    writeFileSync(this.#kubeconfig, JSON.stringify(config), { mode: 0o600 });
    return { key, tokens };
  }

  #startServer(program: string, args: readonly string[]): void {
    const logFile = join(this.#folder, `${program}.log`);
    const log = openSync(logFile, "w");
    const child = spawn(program, args, {
      stdio: ["ignore", log, log],
      env: { PATH: process.env["PATH"], [OWNER_VARIABLE]: String(process.pid) },
    });
    closeSync(log);
    const kill = (): void => void child.kill("SIGKILL");
    process.once("exit", kill);
    child.once("error", (error) => (this.#failure ??= error));
    const closed = new Promise<void>((resolve) => {
      child.once("close", () => {
        const tail = readFileSync(logFile, "utf8").slice(-LOG_TAIL_CHARS);
        this.#failure ??= new Error(`${program} exited:\n${tail}`);
        resolve();
      });
    });
    this.#stops.push(() => {
      process.off("exit", kill);
      kill();
      return closed;
    });
  }

  async #runClient(command: string, args: readonly string[], stdin: string): Promise<string> {
    const env = this.clientEnv;
    const { exitCode, stdout, stderr } = await new Subprocess(args, { command, env, stdin }).ended;
    if (exitCode !== 0) throw new Error(`${command} ${args.join(" ")}: ${stderr.trim()}`);
    return stdout.toString();
  }
}
