import { realpathSync, statSync } from "node:fs";
import { dirname } from "node:path";
import process from "node:process";

const OTHERS_READ = 0o004;
const OTHERS_ENTER = 0o001;

/** Warnings of those files that every account on this machine can read. A missing file is its reader's to report. */
export function exposureWarnings(files: readonly (string | undefined)[]): readonly string[] {
  return files
    .filter((file) => file !== undefined && isExposed(file))
    .map((file) => `every account on this machine can read ${file}: run \`chmod o-r\` on it`);
}

function isExposed(file: string): boolean {
  // Windows reports every file as readable.
  if (process.platform === "win32") return false;
  try {
    const stats = statSync(file);
    if (!stats.isFile() || (stats.mode & OTHERS_READ) === 0) return false;
    for (let path = realpathSync(file); path !== dirname(path); path = dirname(path))
      if ((statSync(dirname(path)).mode & OTHERS_ENTER) === 0) return false;
    return true;
  } catch {
    return false;
  }
}
