import { ADDRCONFIG, lookup } from "node:dns";
import { isIP } from "node:net";
import { promisify } from "node:util";
import { messageOf } from "../../../core/errors.ts";
import type { Clock, Instant, Timer } from "../../../ports/clock.ts";
import { hasErrno } from "../files/has-errno.ts";

/** How long a look-up may delay a dial that has an address to fall back on. */
const FALLBACK_AFTER_MS = 200;
/** A longer look-up is reported, and no dial waits for it. A silent DNS server typically costs 5 s. */
const SLOW_LOOKUP_MS = 2_000;
/** A slow or failed look-up is repeated even without a dial, so that the report ends when DNS recovers. */
const RECHECK_AFTER_MS = 15_000;
/** More than the candidates in a peer's `AddressBook`. */
const NAMES_MAX = 8;

/** @returns the IP addresses of a host name */
export type LookUp = (host: string) => Promise<readonly string[]>;

export interface PeerResolverModules {
  readonly clock: Clock;
  /** Default: the system's resolver. */
  readonly lookUp?: LookUp | undefined;
}

interface Name {
  readonly host: string;
  /** The last response. Undefined before the first, and empty if the name does not exist. */
  ips?: readonly string[];
  /** Why the last finished look-up was slow or failed. */
  problem?: string | undefined;
  pendingSince?: Instant | undefined;
  onFinished?: (() => void) | undefined;
}

/**
 * Resolves the host names of one peer, for one dial at a time. Each dial asks DNS, because the peer may have moved, but
 * falls back on the last known addresses, which never expire: the handshake rejects any other process found there.
 *
 * A look-up cannot be cancelled, and blocks a thread of the pool that LevelDB uses. libuv queues those beyond half of
 * the threads. So a name has at most one look-up pending, and a late response serves the next dial.
 */
export class PeerResolver {
  readonly #clock: Clock;
  readonly #lookUp: LookUp;
  readonly #names = new Map<string, Name>();
  #lastDialled: Name | undefined;
  #inboundIp: string | undefined;
  #recheckTimer: Timer | undefined;

  constructor({ clock, lookUp = systemLookUp }: PeerResolverModules) {
    this.#clock = clock;
    this.#lookUp = lookUp;
  }

  /** Describes for operators how DNS is slow or failing for the name that was dialled last. */
  get problem(): string | undefined {
    if (this.#lastDialled === undefined) return undefined;
    const { host, pendingSince, problem } = this.#lastDialled;
    return problem ?? (this.#isOverdue(pendingSince) ? slowText(host) : undefined);
  }

  /** Records where the peer connected from. A node that starts while DNS is down knows no other address. */
  onInbound(ip: string | undefined): void {
    this.#inboundIp = ip;
  }

  /**
   * @returns the IP addresses to try, at least one
   * @throws Error that names DNS, with the code `ENOTFOUND` if the name does not exist
   */
  async resolve(host: string): Promise<readonly string[]> {
    const name = isIP(host) === 0 ? this.#nameOf(host) : undefined;
    this.#lastDialled = name;
    if (name === undefined) return [host];
    void this.#refresh(name);
    await this.#waitFor(name, this.#ipsOf(name).length > 0 ? FALLBACK_AFTER_MS : SLOW_LOOKUP_MS);
    const ips = this.#ipsOf(name);
    if (ips.length > 0) return ips;
    if (name.ips === undefined) throw new Error(name.problem ?? slowText(host));
    throw Object.assign(new Error(`DNS does not know ${host} (ENOTFOUND)`), { code: "ENOTFOUND" });
  }

  close(): void {
    this.#recheckTimer?.cancel();
    this.#lastDialled?.onFinished?.();
    this.#lastDialled = undefined;
  }

  #nameOf(host: string): Name {
    const name = this.#names.get(host) ?? { host };
    this.#names.set(host, name);
    const [oldest = host] = this.#names.keys();
    if (this.#names.size > NAMES_MAX) this.#names.delete(oldest);
    return name;
  }

  /** The inbound address is the last resort, because it may be that of a NAT. */
  #ipsOf({ ips = [] }: Name): readonly string[] {
    if (this.problem === undefined || this.#inboundIp === undefined) return ips;
    return [...new Set([...ips, this.#inboundIp])];
  }

  /** Waits until the pending look-up finishes or is `ageMs` old. */
  async #waitFor(name: Name, ageMs: number): Promise<void> {
    if (name.pendingSince === undefined) return;
    const leftMs = name.pendingSince + ageMs - this.#clock.now();
    if (leftMs <= 0) return;
    await new Promise<void>((resolve) => {
      const timer = this.#clock.after(leftMs, resolve);
      name.onFinished = (): void => {
        timer.cancel();
        resolve();
      };
    });
    name.onFinished = undefined;
  }

  async #refresh(name: Name): Promise<void> {
    if (name.pendingSince !== undefined) return;
    name.pendingSince = this.#clock.now();
    let failure: string | undefined;
    try {
      name.ips = await this.#lookUp(name.host);
    } catch (error) {
      if (hasErrno(error, "ENOTFOUND")) name.ips = [];
      else failure = `DNS look-up failed: ${messageOf(error)}`;
    }
    name.problem =
      failure ?? (this.#isOverdue(name.pendingSince) ? slowText(name.host) : undefined);
    name.pendingSince = undefined;
    name.onFinished?.();
    if (name !== this.#lastDialled) return;
    this.#recheckTimer?.cancel();
    if (name.problem !== undefined)
      this.#recheckTimer = this.#clock.after(RECHECK_AFTER_MS, () => void this.#refresh(name));
  }

  #isOverdue(since: Instant | undefined): boolean {
    return since !== undefined && this.#clock.now() - since >= SLOW_LOOKUP_MS;
  }
}

function slowText(host: string): string {
  return `DNS look-up of ${host} takes over ${SLOW_LOOKUP_MS / 1_000} s`;
}

/** The same query as `net.connect` makes, so /etc/hosts and search domains apply. */
async function systemLookUp(host: string): Promise<readonly string[]> {
  const found = await promisify(lookup)(host, { all: true, hints: ADDRCONFIG });
  return found.map(({ address }) => address);
}
