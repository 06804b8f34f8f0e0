// The candidate addresses of one peer. `found` records a successful dial and `missed` a failed one. `hasEnded` means
// that the peer's process is known to have terminated.
// `advertise` records that the peer is up and the address that it announces. `gossip` records an address heard
// from another member, and returns whether it is new.
import { expect, test } from "vitest";
import { addressText, parseAddress } from "../../../../../src/core/address.ts";
import { AddressBook } from "../../../../../src/node/io/peer/address-book.ts";

const [OLD, NEW, NEWER] = ["10.0.0.1:7180", "10.0.0.2:7180", "10.0.0.3:7180"].map(parseAddress);
const configured = [OLD, NEW].flatMap((address) => address ?? []);

/** The addresses that are dialled if every attempt fails. */
function dialled(addressBook: AddressBook, count: number): readonly string[] {
  return Array.from({ length: count }, () => {
    const { next } = addressBook;
    // `isUnreachable` is true only if the connection was refused or the host name did not resolve.
    addressBook.onDialFailed(next, { isUnreachable: false });
    return addressText(next);
  });
}

test("a peer's addresses are dialled in turn, starting with the most recently learned", () => {
  const addressBook = new AddressBook(configured);
  expect(dialled(addressBook, 3)).toEqual(["10.0.0.1:7180", "10.0.0.2:7180", "10.0.0.1:7180"]);
  addressBook.advertise(NEWER);
  expect(dialled(addressBook, 3)).toEqual(["10.0.0.3:7180", "10.0.0.1:7180", "10.0.0.2:7180"]);
  expect(addressBook.gossip(parseAddress("10.0.0.4:7180"))).toBe(true);
  expect(addressBook.gossip(parseAddress("10.0.0.4:7180"))).toBe(false);
  expect(dialled(addressBook, 2)).toEqual(["10.0.0.4:7180", "10.0.0.1:7180"]);
});

test("an address learned during a dial is tried next if that dial fails", () => {
  const addressBook = new AddressBook(configured);
  const { next } = addressBook;
  addressBook.advertise(NEWER);
  addressBook.onDialFailed(next, { isUnreachable: true });
  expect(addressBook.next).toEqual(NEWER);
});

test("a peer's last working address is dialled first if the peer advertises no new one", () => {
  const addressBook = new AddressBook(configured);
  // The peer is reachable at a different address than it advertises.
  addressBook.advertise(NEWER);
  const [old] = configured;
  if (old === undefined) throw new Error("expected an address");
  addressBook.onDialSucceeded(old);
  addressBook.onDialFailed(old, { isUnreachable: true });
  addressBook.advertise(NEWER);
  expect(addressBook.next).toEqual(old);
});

test("a peer counts as terminated only if its last working address is unreachable", () => {
  const addressBook = new AddressBook(configured);
  const [old, moved] = configured;
  if (old === undefined || moved === undefined) throw new Error("expected two addresses");
  // No address has worked yet, so all of them would have to be unreachable.
  addressBook.onDialFailed(old, { isUnreachable: true });
  expect(addressBook.hasEnded).toBe(false);
  addressBook.onDialSucceeded(moved);
  addressBook.onDialFailed(old, { isUnreachable: false });
  expect(addressBook.hasEnded).toBe(false);
  addressBook.onDialFailed(moved, { isUnreachable: true });
  expect(addressBook.hasEnded).toBe(true);
  addressBook.advertise(NEWER);
  expect(addressBook.hasEnded).toBe(false);
});

test("a peer does not count as terminated just because its advertised address is unreachable", () => {
  const addressBook = new AddressBook(configured);
  const { next } = addressBook;
  addressBook.onDialSucceeded(next);
  addressBook.advertise(NEWER);
  addressBook.onDialFailed(addressBook.next, { isUnreachable: true });
  addressBook.onDialFailed(next, { isUnreachable: false });
  expect(addressBook.hasEnded).toBe(false);
});
