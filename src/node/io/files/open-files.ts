import { readFileSync } from "node:fs";

/** File descriptors reserved for LevelDB, peer connections and everything else that the process opens. */
const OTHERS = 1_500;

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
