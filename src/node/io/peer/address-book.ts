import { assert } from "../../../core/assert.ts";
import { addressText } from "../../../core/address.ts";
import type { Address } from "../../../core/address.ts";

/**
 * Where a peer may be. Each source can be out of date, so all are tried in turn, beginning with the latest news. It
 * does no harm to try a wrong one: whoever answers has to prove itself.
 */
export class AddressBook {
  /** From this node's configuration and the cluster document. At least one. */
  #listed: readonly Address[];
  /** Where the peer says that it is. */
  #said: Address | undefined;
  /** Where another member says that it is. */
  #rumoured: Address | undefined;
  #next: Address;
  /** Where the peer was last, for all that is known. */
  #last: Address | undefined;
  /** Where a dial found it last. What it says of itself need not lead there from here. */
  #found: Address | undefined;
  /** Where the last dial found nobody. */
  readonly #deserted = new Set<string>();

  constructor(listed: readonly Address[]) {
    this.#listed = listed;
    this.#next = firstOf(listed);
  }

  /** The address to dial next. */
  get next(): Address {
    return this.#next;
  }

  /** Where the peer says that it is. */
  get said(): Address | undefined {
    return this.#said;
  }

  /** Nobody is where the peer was found last, so its process has ended. */
  get hasEnded(): boolean {
    const places = this.#found === undefined ? this.#all : [this.#found];
    return places.every((address) => this.#deserted.has(addressText(address)));
  }

  /** @returns whether the list has changed. Its last address is the latest, and is then dialled first. */
  list(listed: readonly Address[]): boolean {
    if (listed.map(addressText).join() === this.#listed.map(addressText).join()) return false;
    this.#listed = listed;
    this.#next = listed.at(-1) ?? this.#next;
    return true;
  }

  /** The peer is up, and says where. */
  hear(said: Address | undefined): void {
    if (said !== undefined && !isSame(said, this.#said)) this.#last = said;
    this.#said = said;
    this.#deserted.clear();
    this.#next = this.#last ?? this.#next;
  }

  /** @returns whether this is news. */
  hearFromOthers(rumoured: Address): boolean {
    if (this.#all.some((address) => isSame(address, rumoured))) return false;
    this.#rumoured = rumoured;
    this.#next = rumoured;
    return true;
  }

  found(at: Address): void {
    this.#found = at;
    this.#last = at;
    this.#deserted.delete(addressText(at));
  }

  /** @param isUnreachable nobody listens there, or no host has the name */
  missed(at: Address, { isUnreachable }: { readonly isUnreachable: boolean }): void {
    const all = this.#all;
    if (isUnreachable) this.#deserted.add(addressText(at));
    else this.#deserted.delete(addressText(at));
    for (const text of this.#deserted) {
      if (!all.some((address) => addressText(address) === text)) this.#deserted.delete(text);
    }
    // There may have been news since.
    if (!isSame(at, this.#next)) return;
    const index = all.findIndex((address) => isSame(address, at));
    this.#next = all[index + 1] ?? firstOf(all);
  }

  get #all(): readonly Address[] {
    const all = new Map<string, Address>();
    for (const address of [...this.#listed, this.#said, this.#rumoured]) {
      if (address !== undefined) all.set(addressText(address), address);
    }
    return [...all.values()];
  }
}

export function isSame(a: Address, b: Address | undefined): boolean {
  return a.host === b?.host && a.port === b.port;
}

function firstOf(addresses: readonly Address[]): Address {
  const [first] = addresses;
  assert(first !== undefined, "a peer has an address");
  return first;
}
