import { closeSync, existsSync, readdirSync, readFileSync, readlinkSync } from "node:fs";

/** File descriptors reserved for LevelDB, peer connections and everything else that the process opens. */
const OTHERS = 1_500;
const DESCRIPTORS = "/proc/self/fd";
const LEVELDB_FILE = /\/(\d+\.(ldb|log)|MANIFEST-\d+|LOCK|LOG)( \(deleted\))?$/;

/**
 * Caps the number of client connections to fit the process's open-file limit. Without the cap, clients could use up the
 * descriptors that LevelDB needs, and the node would exit.
 * @param wanted the configured number
 */
export function connectionsWithin(wanted: number, limits = limitsOfProcess()): number {
  const files = Number(/^Max open files +(\d+) /m.exec(limits)?.[1] ?? Number.POSITIVE_INFINITY);
  // Under a limit too low for the whole reserve, clients still get a quarter of the descriptors.
  return Math.min(wanted, Math.max(files - OTHERS, Math.floor(files / 4)));
}

/** Only Linux has this file; elsewhere the limits are unknown. */
function limitsOfProcess(): string {
  try {
    return readFileSync("/proc/self/limits", "latin1");
  } catch {
    return "";
  }
}

/**
 * LevelDB opens its files without `O_CLOEXEC`, so a worker inherits its member's. A log or table that the member later
 * deletes would then keep its disk space until the worker exits. Call this only in a process without a database. It does
 * nothing except on Linux.
 */
export function closeInheritedDatabaseFiles(): void {
  if (!existsSync(DESCRIPTORS)) return;
  for (const descriptor of readdirSync(DESCRIPTORS).map(Number)) {
    if (descriptor > 2 && LEVELDB_FILE.test(pathOf(descriptor))) closeSync(descriptor);
  }
}

/** Empty if the descriptor has been closed since it was listed, as that of the listing itself has. */
function pathOf(descriptor: number): string {
  try {
    return readlinkSync(`${DESCRIPTORS}/${descriptor}`);
  } catch {
    return "";
  }
}
