import { existsSync } from "node:fs";
import process from "node:process";

/** Node.js, for a child process. An upgrade, such as a snap's refresh, may have deleted the one that this process runs. */
export function nodeProgram(): string {
  return existsSync(process.execPath) ? process.execPath : "node";
}
