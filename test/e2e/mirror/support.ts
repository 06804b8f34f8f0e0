import { setTimeout as sleep } from "node:timers/promises";
import { expect, onTestFinished } from "vitest";
import type { KeyValue, ReadResult } from "../../../src/client/client.ts";
import type { Site } from "../../support/processes/sites.ts";

/** Only ends a hang. */
const LIST_TIMEOUT_MS = 30_000;

/** Sorted. Empty if the key is absent. */
export function valuesOf(reading: ReadResult | KeyValue): readonly string[] {
  const versions = reading.kind === "siblings" ? reading.siblings : [reading];
  return versions.flatMap((version) => version.text() ?? []).toSorted();
}

/** Lists the bucket as a client does, so the result does not depend on `kv mirror verify`. */
export async function contentsOf(
  { client }: Site,
  bucket: string,
): Promise<Readonly<Record<string, readonly string[]>>> {
  const contents: Record<string, readonly string[]> = {};
  for await (const page of client.list({ bucket, values: true, timeoutMs: LIST_TIMEOUT_MS })) {
    for (const item of page.entries) contents[String(item.key)] = valuesOf(item);
  }
  return contents;
}

export function expectNoBugs(...sites: readonly Site[]): void {
  const lines = sites.flatMap((site) => site.logs().split("\n"));
  expect(lines.filter((line) => line.includes('"msg":"bug"'))).toEqual([]);
}

/** Repeats each step in its own loop. @returns a function that stops the loops and returns their errors */
export function startLoad(
  steps: readonly (() => Promise<void>)[],
  pauseMs: number,
): () => Promise<readonly string[]> {
  const stopping = new AbortController();
  const errors: string[] = [];
  const loops = steps.map(async (step) => {
    while (!stopping.signal.aborted) {
      await step().catch((error: unknown) => errors.push(String(error)));
      await sleep(pauseMs);
    }
  });
  onTestFinished(() => stopping.abort());
  return async () => {
    stopping.abort();
    await Promise.all(loops);
    return errors;
  };
}
