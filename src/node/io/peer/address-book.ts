import { assert } from "../../../core/assert.ts";
import { addressText, type Address } from "../../../core/address.ts";

/**
 * The candidate addresses of one peer. Any source can be out of date, so all are tried in turn, and a newly learned
 * one is tried next. Dialling a wrong address is harmless, because the handshake authenticates the peer.
 */
export class AddressBook {
  /** From this node's options and the cluster configuration. Never empty. */
  #configured: readonly Address[];
  #advertised: Address | undefined;
  /** The address that another member has gossiped. */
  #gossiped: Address | undefined;
  #next: Address;
  /**
   * Where to dial once the peer is known to be up: `#lastReachedAt`, or an address that it has newly advertised since.
   */
  #bestGuess: Address | undefined;
  /** Where the last successful dial reached the peer. Its advertised address may not be reachable from here. */
  #lastReachedAt: Address | undefined;
  /** Addresses at which the last dial was refused or the host name did not resolve. */
  readonly #unreachable = new Set<string>();

  constructor(listed: readonly Address[]) {
    this.#configured = listed;
    this.#next = firstOf(listed);
  }

  get next(): Address {
    return this.#next;
  }

  get advertised(): Address | undefined {
    return this.#advertised;
  }

  /** Nothing listens where the peer was last reached (or at any address, if it never was), so its process has ended. */
  get hasEnded(): boolean {
    const places = this.#lastReachedAt === undefined ? this.#candidates : [this.#lastReachedAt];
    return places.every((address) => this.#unreachable.has(addressText(address)));
  }

  /**
   * Replaces the configured addresses. The last is the newest, and is dialled first.
   * @returns whether they changed
   */
  setConfigured(listed: readonly Address[]): boolean {
    if (listed.map(addressText).join() === this.#configured.map(addressText).join()) return false;
    this.#configured = listed;
    this.#next = listed.at(-1) ?? this.#next;
    return true;
  }

  /** Records that the peer is up, and the address that it advertises. */
  advertise(advertised: Address | undefined): void {
    // If the peer only repeats its advertised address, keep preferring the one at which a dial has succeeded.
    if (advertised !== undefined && !isSameAddress(advertised, this.#advertised))
      this.#bestGuess = advertised;
    this.#advertised = advertised;
    this.#unreachable.clear();
    // The peer is up, so stop cycling through the candidates and dial the likeliest one.
    this.#next = this.#bestGuess ?? this.#next;
  }

  /**
   * Records a gossiped address.
   * @returns whether it was unknown
   */
  gossip(gossiped: Address): boolean {
    if (this.#candidates.some((address) => isSameAddress(address, gossiped))) return false;
    this.#gossiped = gossiped;
    this.#next = gossiped;
    return true;
  }

  onDialSucceeded(at: Address): void {
    this.#lastReachedAt = at;
    this.#bestGuess = at;
    this.#unreachable.delete(addressText(at));
  }

  /**
   * Records a failed dial.
   * @param isUnreachable the connection was refused, or the host name did not resolve
   */
  onDialFailed(at: Address, { isUnreachable }: { readonly isUnreachable: boolean }): void {
    const all = this.#candidates;
    // After any other failure, such as a timeout, a process may be listening there.
    if (isUnreachable) this.#unreachable.add(addressText(at));
    else this.#unreachable.delete(addressText(at));
    // Forget the addresses that are no longer candidates.
    for (const text of this.#unreachable) {
      if (!all.some((address) => addressText(address) === text)) this.#unreachable.delete(text);
    }
    // A newer address may have been learned during the dial.
    if (!isSameAddress(at, this.#next)) return;
    const index = all.findIndex((address) => isSameAddress(address, at));
    this.#next = all[index + 1] ?? firstOf(all);
  }

  get #candidates(): readonly Address[] {
    const all = new Map<string, Address>();
    for (const address of [...this.#configured, this.#advertised, this.#gossiped]) {
      if (address !== undefined) all.set(addressText(address), address);
    }
    return [...all.values()];
  }
}

export function isSameAddress(a: Address, b: Address | undefined): boolean {
  return a.host === b?.host && a.port === b.port;
}

function firstOf(addresses: readonly Address[]): Address {
  const [first] = addresses;
  assert(first !== undefined, "a peer has an address");
  return first;
}
