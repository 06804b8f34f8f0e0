import { mkdir, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach } from "vitest";

/** Gives each test of the calling file an empty directory, and a path in it for a file of rows. */
export function rowsFolder(): { readonly folder: string; readonly file: string } {
  const folder = join(tmpdir(), `kv-rows-${crypto.randomUUID()}`);
  beforeEach(() => mkdir(folder));
  afterEach(() => rm(folder, { recursive: true }));
  return { folder, file: join(folder, "rows.jsonl") };
}
