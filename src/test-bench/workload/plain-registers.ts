import type { Connection, Entry } from "./driver.ts";
import { OperationError, type Observed, type Registers } from "./versioned.ts";
import { invalidResult } from "./client-process.ts";

/** The registers of a store without timestamps. Every value is unique, so it identifies its write. */
export function plainRegisters(connection: Connection): Registers {
  return {
    get: async (key) => observedOf(await connection.get(key), "get"),
    async put(key, { writeId: value, after }) {
      if (after === undefined) {
        await connection.put(key, value);
        return {};
      }
      const { version, revision } = after;
      const expected = version === undefined ? undefined : { value: version, revision };
      const swap = await connection.compareAndSet?.(key, expected, value);
      if (typeof swap?.swapped !== "boolean") {
        throw invalidResult("compareAndSet", "{ swapped, found }", swap);
      }
      if (swap.swapped) return {};
      // Taking a forgotten field for an absent key would invent a violation.
      if (!("found" in swap)) throw invalidResult("compareAndSet", "what it found", swap);
      throw new OperationError("the key holds another value", {
        code: "condition-unmet",
        outcome: "not-applied",
        found: observedOf(swap.found, "compareAndSet"),
      });
    },
  };
}

export function observedOf(entry: Entry | null | undefined, method: string): Observed {
  if (entry === undefined || entry === null) return {};
  if (typeof entry.value !== "string") throw invalidResult(method, "{ value: string }", entry);
  return { version: entry.value, hasValue: true, revision: entry.revision };
}
