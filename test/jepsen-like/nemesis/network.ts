import process from "node:process";
import { networkName, removeNetwork } from "../../support/processes/leftovers.ts";
import { needs, needsFeature } from "../../support/needs.ts";
import { run } from "../../support/processes/run.ts";
import type { Cut, Link, Links } from "../../../src/test-bench/links/links.ts";

const PREFIX_LENGTH = 24;
const BRIDGE_HOST = 254;
const FIRST_DNS_HOST = 253;
/** The largest packet that passes the links in "large". */
export const PACKET_BYTES_MAX = 1_400;

/**
 * Sets of links on which a filter drops all packets, those that open a connection, large ones, or a
 * random fraction.
 */
const SETS: readonly (Cut | "large" | "some")[] = ["everything", "connects", "large", "some"];
/** The packet loss, in percent, on the links in "some". */
const LOSS_PERCENT = 25;

export function needsNetwork(): boolean {
  const programs = ["ip", "ss", "nft", "nsenter"].map(needs);
  return (
    programs.every(Boolean) &&
    needsFeature("root, network namespaces and nft on bridges", () => {
      new Network(["probe"])[Symbol.dispose]();
    })
  );
}

/**
 * Runs each node in its own network namespace, all on one bridge. The clients use the address of
 * the bridge itself, so partitions between nodes do not affect them:
 *
 *     n1 ──┐
 *     n2 ──┼── bridge (clients) ── partitions filter forwarded packets
 *     n3 ──┘
 */
export class Network implements Links, Disposable {
  readonly #name = networkName(process.pid);
  readonly #subnet: string;
  readonly #hosts: ReadonlyMap<string, string>;
  readonly #remove = (): void => removeNetwork(process.pid);

  constructor(ids: readonly string[]) {
    process.once("exit", this.#remove);
    // Concurrent runs must not share a subnet, so it is derived from the pid.
    this.#subnet = `10.${64 + ((process.pid >> 8) % 128)}.${process.pid & 255}`;
    this.#hosts = new Map(ids.map((id, index) => [id, `${this.#subnet}.${index + 1}`]));
    run("ip", "link", "add", this.#name, "type", "bridge");
    for (const host of [BRIDGE_HOST, FIRST_DNS_HOST]) {
      run("ip", "address", "add", `${this.#subnet}.${host}/${PREFIX_LENGTH}`, "dev", this.#name);
    }
    run("ip", "link", "set", this.#name, "up");
    for (const id of ids) this.#addNode(id);
    this.#addFilters();
  }

  /** The address at which a node listens. */
  host(id: string): string {
    const host = this.#hosts.get(id);
    if (host === undefined) throw new Error(`there is no node ${id}`);
    return host;
  }

  /** The addresses of the bridge, at which DNS servers can listen. */
  get dnsServers(): readonly string[] {
    return [FIRST_DNS_HOST, BRIDGE_HOST].map((host) => `${this.#subnet}.${host}`);
  }

  get placement(): Links["placement"] {
    return { host: (id) => this.host(id), wrap: (id) => this.wrap(id) };
  }

  /**
   * The command prefix that runs a program in the node's namespace. It changes only the network:
   * `ip netns exec` would also copy all mounts, which would prevent remounting a disk after a power
   * cut until the program exits.
   */
  wrap(id: string): readonly string[] {
    return ["nsenter", `--net=/run/netns/${this.#namespace(id)}`, "--"];
  }

  cut(link: Link, what: Cut | "large" = "everything"): void {
    this.#change("add", link, what);
  }

  restore(link: Link, what: Cut = "everything"): void {
    this.#change("delete", link, what);
  }

  /** Turns random packet loss on the link on or off. */
  lose(link: Link, { losing }: { losing: boolean }): void {
    this.#change(losing ? "add" : "delete", link, "some");
  }

  silenceFirstDnsServer(): void {
    run("nft", "add", "element", "bridge", this.#name, "silent", `{ ${this.dnsServers[0]} }`);
  }

  /** Drops all packets of the nodes' current connections, without a reset. @returns the number of connections */
  forgetConnections(to: "clients" | "peers"): number {
    const hosts = new Set(this.#hosts.values());
    const directions = new Set<string>();
    for (const id of this.#hosts.keys()) {
      const [command, ...args] = [...this.wrap(id), "ss", "-Htn4", "state", "established"];
      const sockets = run(command, ...args).matchAll(/([\d.]+):(\d+) +([\d.]+):(\d+)/g);
      for (const [, host, port, otherHost = "", otherPort] of sockets) {
        if ((hosts.has(otherHost) ? "peers" : "clients") !== to) continue;
        directions.add([host, port, otherHost, otherPort].join(" . "));
        directions.add([otherHost, otherPort, host, port].join(" . "));
      }
    }
    const elements = `{ ${[...directions].join(", ")} }`;
    if (directions.size > 0)
      run("nft", "add", "element", "bridge", this.#name, "forgotten", elements);
    return directions.size / 2;
  }

  heal(): void {
    for (const set of [...SETS, "forgotten", "silent"])
      run("nft", "flush", "set", "bridge", this.#name, set);
  }

  /** Shell commands that partition and heal these links from another process. Both are idempotent. */
  commandsFor(links: readonly Link[]): { readonly cut: string; readonly restore: string } {
    const pairs = links.map(({ from, to }) => `${this.host(from)} . ${this.host(to)}`);
    const elements = `element bridge ${this.#name} everything { ${pairs.join(", ")} }`;
    // nft refuses to delete an element that is absent.
    return { cut: `nft 'add ${elements}'`, restore: `nft 'add ${elements}; delete ${elements}'` };
  }

  reset({ from, to }: Link): void {
    const [command, ...args] = [...this.wrap(from), "ss", "-K", "dst", this.host(to)];
    run(command, ...args);
  }

  [Symbol.dispose](): void {
    process.off("exit", this.#remove);
    this.#remove();
  }

  #change(how: "add" | "delete", { from, to }: Link, set: (typeof SETS)[number]): void {
    const element = `{ ${this.host(from)} . ${this.host(to)} }`;
    run("nft", how, "element", "bridge", this.#name, set, element);
  }

  #namespace(id: string): string {
    return `${this.#name}-${id}`;
  }

  #addNode(id: string): void {
    const namespace = this.#namespace(id);
    const link = `${this.#name}${id}`;
    const inside = (...args: readonly string[]): string => run("ip", "-n", namespace, ...args);
    run("ip", "netns", "add", namespace);
    run("ip", "link", "add", link, "type", "veth", "peer", "name", "eth0", "netns", namespace);
    run("ip", "link", "set", link, "master", this.#name, "up");
    inside("address", "add", `${this.host(id)}/${PREFIX_LENGTH}`, "dev", "eth0");
    inside("link", "set", "eth0", "up");
    inside("link", "set", "lo", "up");
  }

  #addFilters(): void {
    const rules = `
      table bridge ${this.#name} {
        set everything { type ipv4_addr . ipv4_addr; }
        set connects { type ipv4_addr . ipv4_addr; }
        set some { type ipv4_addr . ipv4_addr; }
        set large { type ipv4_addr . ipv4_addr; }
        set forgotten { type ipv4_addr . inet_service . ipv4_addr . inet_service; }
        set silent { type ipv4_addr; }
        chain from_nodes {
          type filter hook prerouting priority 0
          ip saddr . tcp sport . ip daddr . tcp dport @forgotten drop
          ip daddr @silent drop
        }
        chain from_clients {
          type filter hook output priority 0
          ip saddr . tcp sport . ip daddr . tcp dport @forgotten drop
        }
        chain forward {
          type filter hook forward priority 0
          ip saddr . ip daddr @everything drop
          ip saddr . ip daddr @connects tcp flags & (syn | ack) == syn drop
          ip saddr . ip daddr @large meta length > ${PACKET_BYTES_MAX} drop
          ip saddr . ip daddr @some numgen random mod 100 < ${LOSS_PERCENT} drop
        }
      }`;
    run("nft", rules);
  }
}
