import {
  appendFileSync,
  cpSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  truncateSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import { hasErrno } from "../../src/node/io/files/has-errno.ts";
import type { SeededRng } from "../../src/simulation/adapters/seeded-rng.ts";

const PAGE_BYTES = 4_096;
const FILES = { log: /^\d+\.log$/, table: /^\d+\.ldb$/, manifest: /^MANIFEST-|^CURRENT$/ } as const;

export const STOPS = ["clean stop", "kill", "power cut"] as const;
export const TARGETS = ["log", "table", "manifest"] as const;
export const DAMAGES = ["flipped bit", "zeroed page", "truncated", "missing"] as const;

export interface Fault {
  readonly target: (typeof TARGETS)[number];
  readonly damage: (typeof DAMAGES)[number];
}

/**
 * Copies a database that is in use, as a kill at this moment would leave it. LevelDB only appends to files, so the copy
 * is such a state if no name or size has changed meanwhile.
 */
export function copyAsKilled(database: string, copy: string): void {
  const listing = (): string =>
    readdirSync(database)
      .map((name) => `${name} ${statSync(join(database, name)).size}`)
      .join();
  for (;;) {
    rmSync(copy, { recursive: true, force: true });
    try {
      const before = listing();
      // Closing a descriptor of LOCK would release this process's lock.
      cpSync(database, copy, { recursive: true, filter: (path) => !path.endsWith("LOCK") });
      if (listing() === before) return;
    } catch (error) {
      if (!hasErrno(error, "ENOENT")) throw error;
    }
  }
}

/** Appends what a power cut can leave of a record that was being written. */
export function tearTails(database: string, rng: SeededRng): void {
  const manifests = filesOf(database, "manifest").filter((path) => path.includes("MANIFEST"));
  for (const path of [filesOf(database, "log").at(-1), manifests.at(-1)]) {
    const bytes = 1 + rng.below(2 * PAGE_BYTES);
    const header = Buffer.of(...rng.bytes(4), bytes & 0xff, bytes >> 8, 1);
    const tail = pick(rng, [
      Buffer.alloc(bytes),
      rng.bytes(bytes),
      Buffer.concat([header, Buffer.alloc(bytes)]),
      Buffer.concat([header, rng.bytes(rng.below(bytes))]),
    ]);
    if (path !== undefined) appendFileSync(path, tail);
  }
}

/** @returns what was done, and where */
export function inflict(database: string, { target, damage }: Fault, rng: SeededRng): string {
  const path = pick(rng, filesOf(database, target));
  const content = readFileSync(path);
  // The ends of a file hold its identity, its index or its last writes, so they are hit more often.
  const nearEnd = rng.below(Math.max(1, Math.min(content.length, 600)));
  const anywhere = rng.below(Math.max(1, content.length));
  const at = Math.max(0, pick(rng, [anywhere, anywhere, nearEnd, content.length - 1 - nearEnd]));
  if (damage === "missing") rmSync(path);
  else if (damage === "truncated") truncateSync(path, at);
  else {
    const page = at - (at % PAGE_BYTES);
    if (damage === "zeroed page") content.subarray(page, page + PAGE_BYTES).fill(0);
    else content[at] = (content[at] ?? 0) ^ (1 << rng.below(8));
    writeFileSync(path, content);
  }
  const where = damage === "missing" ? "" : ` at ${at} of ${content.length}`;
  return `${path.slice(database.length + 1)}${where}`;
}

export function pick<T>(rng: SeededRng, items: readonly T[]): T {
  const item = items[rng.below(items.length)];
  if (item === undefined) throw new Error("there is nothing to pick");
  return item;
}

function filesOf(database: string, target: Fault["target"]): readonly string[] {
  const names = readdirSync(database).filter((name) => FILES[target].test(name));
  return names.toSorted().map((name) => join(database, name));
}
