import { KvError, type ClientModules } from "../../../src/client/client.ts";

export async function errorOf(promise: Promise<unknown>): Promise<KvError> {
  const error: unknown = await promise.then(
    () => undefined,
    (reason: unknown) => reason,
  );
  if (error instanceof KvError) return error;
  throw new Error(`expected a KvError, got ${String(error)}`);
}

/** Client modules that record sleeps instead of waiting, and try endpoints in the given order. */
export function recordedSleeps(): { slept: number[]; modules: Partial<ClientModules> } {
  const slept: number[] = [];
  const sleep = (ms: number) => {
    slept.push(ms);
    return Promise.resolve();
  };
  return { slept, modules: { sleep, random: () => 0 } };
}

/** Collects the first `count` items, or all of them. */
export async function take<T>(items: AsyncIterable<T>, count = Infinity): Promise<readonly T[]> {
  const first: T[] = [];
  for await (const item of items) {
    first.push(item);
    if (first.length === count) break;
  }
  return first;
}
