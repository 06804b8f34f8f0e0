/**
 * `node count-rows.js DATABASE SCRATCH` prints the number of rows in a running node's LevelDB, including indexes and
 * logs. It reads a copy made of hard links, so it works for every release, and costs the node no CPU time.
 */
import { copyFileSync, linkSync, mkdirSync, readdirSync, rmSync, statSync } from "node:fs";
import { getPriority, setPriority } from "node:os";
import { join } from "node:path";
import process from "node:process";
import { Level } from "level";
import { hasErrno } from "../../src/node/io/files/has-errno.ts";
import { readManifest } from "../../src/node/io/level/format/manifest.ts";

const ATTEMPTS_MAX = 100;
const [database = "", scratch = ""] = process.argv.slice(2);

/** @returns false if a flush or a compaction has changed the set of files meanwhile */
async function copyDatabase(): Promise<boolean> {
  rmSync(scratch, { recursive: true, force: true });
  mkdirSync(scratch);
  const namesOf = (pattern: RegExp): readonly string[] =>
    readdirSync(database).filter((name) => pattern.test(name));
  const manifests = namesOf(/^(CURRENT|MANIFEST-\d+)$/);
  try {
    for (const name of manifests) copyFileSync(join(database, name), join(scratch, name));
    for (const name of namesOf(/\.log$/)) linkSync(join(database, name), join(scratch, name));
    // Only finished tables. The copy would reuse the number of any other, and overwrite the node's file through the link.
    for (const number of (await readManifest(scratch)).tables.keys()) {
      const name = `${String(number).padStart(6, "0")}.ldb`;
      linkSync(join(database, name), join(scratch, name));
    }
    return manifests.every((name) => sizeOf(database, name) === sizeOf(scratch, name));
  } catch (error) {
    if (hasErrno(error, "ENOENT")) return false;
    throw error;
  }
}

function sizeOf(folder: string, name: string): number {
  return statSync(join(folder, name)).size;
}

for (let attempt = 1; !(await copyDatabase()); attempt++)
  if (attempt === ATTEMPTS_MAX) throw new Error(`${database} changes too fast to be copied`);
// Clients come first, but the count must also end on a saturated machine.
setPriority(Math.min(19, getPriority() + 5));
const db = new Level<Uint8Array>(scratch, { keyEncoding: "buffer", writeBufferSize: 2 ** 28 });
const iterator = db.keys({ highWaterMarkBytes: 2 ** 20 });
let rows = 0;
for (let keys; (keys = await iterator.nextv(10_000)).length > 0;) rows += keys.length;
await db.close();
rmSync(scratch, { recursive: true });
console.log(rows);
