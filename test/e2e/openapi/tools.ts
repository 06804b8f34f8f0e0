import { execFile } from "node:child_process";
import { createHash } from "node:crypto";
import { existsSync } from "node:fs";
import { cp, readFile, rename, rm } from "node:fs/promises";
import { join } from "node:path";
import process from "node:process";
import { promisify } from "node:util";
import { PROJECT } from "../../support/project.ts";

const PACKAGE = join(import.meta.dirname, "tools");
const OFFLINE = { REDOCLY_TELEMETRY: "off", REDOCLY_SUPPRESS_UPDATE_NOTICE: "true" };

/** Runs a program of `tools/package.json`. @returns its standard output, whatever its exit code */
export type Tool = (program: string, ...args: readonly string[]) => Promise<string>;

/** Installs the tools into `.tools` unless they are there. @param cwd where they run */
export async function openTools(cwd: string): Promise<Tool> {
  const lock = await readFile(join(PACKAGE, "package-lock.json"));
  const hash = createHash("sha256").update(lock).digest("hex").slice(0, 12);
  const prefix = join(PROJECT, ".tools", `openapi-${hash}`);
  if (!existsSync(prefix)) await install(prefix);
  const options = { cwd, env: { ...process.env, ...OFFLINE } };
  return (program, ...args) =>
    new Promise((resolve, reject) => {
      const script = join(prefix, "node_modules/.bin", program);
      execFile(process.execPath, [script, ...args], options, (error, stdout) =>
        error !== null && stdout === "" ? reject(error) : resolve(stdout),
      );
    });
}

/** Renames at the end, so that an interrupted run leaves no partial installation. */
async function install(prefix: string): Promise<void> {
  const staging = `${prefix}.${process.pid}`;
  try {
    await cp(PACKAGE, staging, { recursive: true });
    const flags = ["--ignore-scripts", "--no-audit", "--no-fund", "--prefix", staging];
    await promisify(execFile)("npm", ["ci", ...flags], { cwd: staging });
    if (!existsSync(prefix)) await rename(staging, prefix);
  } finally {
    await rm(staging, { recursive: true, force: true });
  }
}
