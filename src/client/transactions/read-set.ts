// Imported, because the fake timers of an application's tests replace the global.
import { nextTick } from "node:process";
import { copyBytes, utf8, utf8Text } from "../../core/encoding/bytes.ts";
import { readable } from "../responses/readable.ts";
import { absentIn, etagOf, UNTYPED, type Absent, type Found } from "../responses/reading.ts";
import type { Address, Operation, Write } from "./operations.ts";

type Entry = Found | Absent;
type Read = (addresses: readonly Address[]) => Promise<readonly Entry[]>;

/** What one round of `transact` has read. Each key is read once, and the reads of one tick share a request. */
export class ReadSet {
  /** The error of the latest request that failed. */
  failure: { readonly error: unknown } | undefined;
  readonly #read: Read;
  readonly #entries = new Map<string, Promise<Entry>>();
  readonly #checks: Operation[] = [];
  #next: { readonly addresses: Address[]; readonly entries: Promise<readonly Entry[]> } | undefined;

  constructor(read: Read) {
    this.#read = read;
  }

  /** One for each key whose response has arrived. */
  get checks(): readonly Operation[] {
    return [...this.#checks];
  }

  /** Whether a read still waits for its response, once all code has run that waits for nothing else. */
  async hasPending(): Promise<boolean> {
    await afterPromiseJobs();
    return this.#entries.size > this.#checks.length;
  }

  async settled(): Promise<void> {
    await Promise.allSettled(this.#entries.values());
  }

  /** @param write the transaction's own write of the key, which the result includes */
  async get(address: Address, write: Write | undefined): Promise<Entry> {
    if (write?.op === "delete") return absentIn({ deleted: true }, undefined);
    if (write?.value !== undefined) return uncommitted(copyBytes(write.value), write);
    const reading = this.#entries.get(address.path) ?? this.#enqueue(address);
    this.#entries.set(address.path, reading);
    const entry = await reading;
    const text = entry.kind === "absent" ? "0" : (utf8Text(entry.value) ?? "");
    // If the value is no counter, the commit fails.
    if (write === undefined || !/^-?\d+$/.test(text.trim())) return entry;
    const sum = Number(text) + Number(write.by ?? 1);
    return uncommitted(utf8(String(sum)), { contentType: "text/plain" });
  }

  async #enqueue(address: Address): Promise<Entry> {
    this.#next ??= { addresses: [], entries: this.#send() };
    const at = this.#next.addresses.push(address) - 1;
    const entry = (await this.#next.entries)[at] as Entry;
    const etag = entry.kind === "absent" ? null : etagOf(entry);
    const lease = entry.kind === "absent" ? undefined : entry.lease;
    this.#checks.push({ ...address, check: { etag }, lease });
    return entry;
  }

  async #send(): Promise<readonly Entry[]> {
    // Other promise jobs may add reads.
    await afterPromiseJobs();
    const addresses = this.#next?.addresses ?? [];
    this.#next = undefined;
    try {
      return await this.#read(addresses);
    } catch (error) {
      this.failure = { error };
      for (const { path } of addresses) this.#entries.delete(path);
      throw error;
    }
  }
}

/** A tick that is scheduled from a promise job runs after all other promise jobs. */
async function afterPromiseJobs(): Promise<void> {
  await Promise.resolve();
  await new Promise((resolve) => nextTick(resolve));
}

/** A value that no replica has yet. */
function uncommitted(value: Uint8Array, content: Pick<Write, "contentType" | "contentEncoding">) {
  return readable<Found>({
    kind: "value",
    value,
    contentType: content.contentType ?? UNTYPED,
    contentEncoding: content.contentEncoding,
    etag: undefined,
    lastModified: undefined,
    expiresAt: undefined,
    writeId: undefined,
    context: undefined,
    quorum: { needed: 0, acked: 0, epoch: 0 },
  });
}
