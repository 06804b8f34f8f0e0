// Two machines with nginx and keepalived share one address in front of three nodes, each in a network namespace.
import { randomUUID } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import { afterAll, beforeAll, describe, expect, onTestFailed, test } from "vitest";
import { KvClient } from "../../../src/client/client.ts";
import { Network, needsNetwork } from "../../jepsen-like/nemesis/network.ts";
import { PROXY_PORT, ProxyMachine } from "../../support/proxy/proxy-machine.ts";
import { needs } from "../../support/needs.ts";
import { startCluster, type Cluster } from "../../support/processes/cluster.ts";
import { run } from "../../support/processes/run.ts";

const MOVE_MS_MAX = 4_000;
/** Longer than keepalived needs to act on a changed health check. */
const SETTLE_MS = 5_000;
const WRITERS = 4;
const WRITE_PAUSE_MS = 20;
const POLL_MS = 25;
const POLLS_MAX = 800;
/** As recommended in docs/operate/proxies.md. */
const RECOMMENDED = { timeoutMs: 10_000 };

const FAULTS: readonly (readonly [string, (machine: ProxyMachine) => void | Promise<void>])[] = [
  ["the active proxy is killed", (machine) => machine.signalProxy("SIGKILL")],
  ["the active proxy hangs", (machine) => machine.signalProxy("SIGSTOP")],
  ["the active machine loses power", (machine) => machine.powerOff()],
];

const canRun = ["nginx", "keepalived", "curl"].map(needs).every(Boolean) && needsNetwork();

describe.skipIf(!canRun)("two proxies that share a virtual IP", () => {
  let network: Network;
  let cluster: Cluster;
  let virtualAddress: string;
  let url: string;

  beforeAll(async () => {
    // n1 to n3 are the nodes; na and nb are the proxy machines.
    network = new Network(["n1", "n2", "n3", "na", "nb"]);
    virtualAddress = network.host("na").replace(/\d+$/, "100");
    url = `http://${virtualAddress}:${PROXY_PORT}`;
    cluster = await startCluster({ nodes: 3, ...network.placement });
  });

  afterAll(async () => {
    await cluster?.stop();
    network?.[Symbol.dispose]();
  });

  function boot(id: string, peer: string): ProxyMachine {
    // The command prefix that runs a program in this machine's network namespace.
    const wrap = network.wrap(id);
    // Undo what an earlier test has left on the machine.
    const [nsenter = "", ...inside] = wrap;
    run(nsenter, ...inside, "ip", "address", "flush", "to", `${virtualAddress}/32`);
    run(nsenter, ...inside, "ip", "link", "set", "eth0", "up");
    const host = (node: string): string => new URL(cluster.node(node).url).host;
    const upstreams = [host("n1"), host("n2"), host("n3")] as const;
    const machine = new ProxyMachine({ wrap, peer: network.host(peer), virtualAddress, upstreams });
    onTestFailed(() => console.log(`${id}:\n${machine.log}`));
    return machine;
  }

  test.for(FAULTS)(
    "when %s under load, the virtual IP moves within 4 s and no write is lost",
    async ([name, inject]) => {
      await using a = boot("na", "nb");
      await using b = boot("nb", "na");
      const { active, standby } = await waitForElection(a, b);
      await using recommended = new Writers(new KvClient({ endpoints: [url], ...RECOMMENDED }));
      await using defaults = new Writers(new KvClient({ endpoints: [url] }));
      await Promise.all([recommended.waitForWrites(50), defaults.waitForWrites(50)]);

      const injectedAt = performance.now();
      await inject(active);
      await until("the standby has the address", () => standby.hasVirtualAddress());
      const movedMs = Math.round(performance.now() - injectedAt);
      await Promise.all([recommended.waitForWrites(50), defaults.waitForWrites(50)]);
      await Promise.all([recommended.stop(), defaults.stop()]);

      console.log(
        `${name}: the address moved after ${movedMs} ms\n` +
          `  recommended client: ${recommended.summary()}\n  default client: ${defaults.summary()}`,
      );
      expect(movedMs).toBeLessThan(MOVE_MS_MAX);
      // A refused connection tells the default client to try again. Silence can use up its timeout before the move.
      expect(name.includes("killed") ? defaults.failures : []).toEqual([]);
      expect(recommended.failures).toEqual([]);
      expect(await recommended.lost()).toEqual([]);
      expect(await defaults.lost()).toEqual([]);
    },
  );

  test("a recovered proxy does not reclaim the virtual IP, but takes over at the next failure", async () => {
    await using a = boot("na", "nb");
    await using b = boot("nb", "na");
    const { active: first, standby: second } = await waitForElection(a, b);
    first.signalProxy("SIGKILL");
    await until("the address has moved", () => second.hasVirtualAddress());

    first.restartProxy();
    await sleep(SETTLE_MS);
    expect(await whoHasAddress(first, second)).toEqual([false, true]);

    second.signalProxy("SIGKILL");
    await until("the address has moved back", () => first.hasVirtualAddress());
    expect(await whoHasAddress(first, second)).toEqual([true, false]);
  });

  test("while all nodes are down, the virtual IP does not move and the proxy reports the outage", async () => {
    await using a = boot("na", "nb");
    await using b = boot("nb", "na");
    const { active, standby } = await waitForElection(a, b);
    await Promise.all(Object.values(cluster.nodes).map((node) => node.kill()));
    await sleep(SETTLE_MS);

    expect(await whoHasAddress(active, standby)).toEqual([true, false]);
    const response = await fetch(`${url}/v1/kv/default/a`, { headers: { connection: "close" } });
    expect(await response.json()).toMatchObject({ status: 502, code: "gateway-unavailable" });
  });
});

function whoHasAddress(...machines: readonly ProxyMachine[]): Promise<readonly boolean[]> {
  return Promise.all(machines.map((machine) => machine.hasVirtualAddress()));
}

/** Waits until both proxies have passed their check and exactly one machine has the address. */
async function waitForElection(
  a: ProxyMachine,
  b: ProxyMachine,
): Promise<{ active: ProxyMachine; standby: ProxyMachine }> {
  await until("one machine is active and one on standby", () => {
    const states = [a, b].map(({ log }) => [...log.matchAll(/Entering (\w+) STATE/g)].at(-1)?.[1]);
    return states.includes("MASTER") && states.includes("BACKUP");
  });
  // Machines that start together may both claim the address until the first advertisements arrive.
  await sleep(1_000);
  // keepalived logs a wrong line of its configuration, and runs without it.
  expect(a.log).not.toMatch(/\bLine \d+\)|SECURITY VIOLATION/);
  const held = await whoHasAddress(a, b);
  expect(held.filter(Boolean)).toHaveLength(1);
  return held[0] === true ? { active: a, standby: b } : { active: b, standby: a };
}

async function until(what: string, condition: () => boolean | Promise<boolean>): Promise<void> {
  for (let polls = 1; !(await condition()); polls += 1) {
    if (polls === POLLS_MAX) throw new Error(`timed out waiting until ${what}`);
    await sleep(POLL_MS);
  }
}

/** Writes distinct keys through one client until stopped. Each value equals its key. */
class Writers implements AsyncDisposable {
  readonly failures: string[] = [];
  readonly #acknowledged: string[] = [];
  readonly #client: KvClient;
  readonly #loops: readonly Promise<void>[];
  #slowestMs = 0;
  #stopped = false;

  constructor(client: KvClient) {
    this.#client = client;
    this.#loops = Array.from({ length: WRITERS }, () => this.#write());
  }

  /** Resolves after `count` more writes are acknowledged. */
  async waitForWrites(count: number): Promise<void> {
    const target = this.#acknowledged.length + count;
    await until("more writes are acknowledged", () => this.#acknowledged.length >= target);
  }

  async stop(): Promise<void> {
    this.#stopped = true;
    await Promise.all(this.#loops);
  }

  /** Acknowledged keys that do not have their value. */
  async lost(): Promise<readonly string[]> {
    const lost: string[] = [];
    for (const key of this.#acknowledged) {
      const found = await this.#client.get(key);
      if (found.kind !== "value" || Buffer.from(found.value).toString() !== key) lost.push(key);
    }
    return lost;
  }

  summary(): string {
    const slowest = `slowest call ${Math.round(this.#slowestMs)} ms`;
    return `${this.#acknowledged.length} writes acknowledged, ${this.failures.length} failed, ${slowest}`;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.stop();
    await this.#client.close();
  }

  async #write(): Promise<void> {
    while (!this.#stopped) {
      const key = randomUUID();
      const startedAt = performance.now();
      await this.#client.put(key, key).then(
        () => this.#acknowledged.push(key),
        (error: unknown) => this.failures.push(String(error)),
      );
      this.#slowestMs = Math.max(this.#slowestMs, performance.now() - startedAt);
      await sleep(WRITE_PAUSE_MS);
    }
  }
}
