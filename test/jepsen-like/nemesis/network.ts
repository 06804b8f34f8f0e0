import process from "node:process";
import { networkName, removeNetwork } from "../../support/processes/leftovers.ts";
import { needs, needsFeature } from "../../support/needs.ts";
import { run } from "../../support/processes/run.ts";
import type { Cut, Link, Links } from "../../../src/test-bench/links/links.ts";

const PREFIX_LENGTH = 24;
const BRIDGE_HOST = 254;

/**
 * Sets of links on which a filter drops all packets, those that open a connection, or a random
 * fraction.
 */
const SETS: readonly (Cut | "some")[] = ["everything", "connects", "some"];
/** The packet loss, in percent, on the links in "some". */
const LOSS_PERCENT = 25;

export function needsNetwork(): boolean {
  const programs = ["ip", "nft", "nsenter"].map(needs);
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
    run(
      "ip",
      "address",
      "add",
      `${this.#subnet}.${BRIDGE_HOST}/${PREFIX_LENGTH}`,
      "dev",
      this.#name,
    );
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

  cut(link: Link, what: Cut = "everything"): void {
    this.#change("add", link, what);
  }

  restore(link: Link, what: Cut = "everything"): void {
    this.#change("delete", link, what);
  }

  /** Turns random packet loss on the link on or off. */
  lose(link: Link, { losing }: { losing: boolean }): void {
    this.#change(losing ? "add" : "delete", link, "some");
  }

  heal(): void {
    for (const set of SETS) run("nft", "flush", "set", "bridge", this.#name, set);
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
        chain forward {
          type filter hook forward priority 0
          ip saddr . ip daddr @everything drop
          ip saddr . ip daddr @connects tcp flags & (syn | ack) == syn drop
          ip saddr . ip daddr @some numgen random mod 100 < ${LOSS_PERCENT} drop
        }
      }`;
    run("nft", rules);
  }
}
