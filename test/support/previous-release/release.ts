import { execFileSync } from "node:child_process";
import { createHash } from "node:crypto";
import { existsSync, mkdirSync, mkdtempSync, readFileSync, renameSync, rmSync } from "node:fs";
import { dirname, join } from "node:path";
import { buildSync, type BuildOptions } from "esbuild";
import { needsCommit } from "../needs.ts";
import { PROJECT } from "../project.ts";

/** The commit of the previous release, whose nodes run in one cluster with those of the current one. */
export const PREVIOUS_COMMIT = "b3eec882";
export const PREVIOUS_VERSION = "0.12.0";
/** The last release that derives only verbatim write ids. */
export const RELEASE_0_9_0 = "3ee631f1";
/** The commit of release 0.8.0, for tests of the features that are gated on 0.9.0. */
export const RELEASE_0_8_0 = "660da3d7";
/** The commit of release 0.7.0, for tests of the features that are gated on 0.8.0. */
export const RELEASE_0_7_0 = "28874f22";
/** The commit of release 0.6.0, for tests of its leases and of the features that are gated on 0.7.0. */
export const RELEASE_0_6_0 = "6ab6a233";
/** The commit of release 0.5.0, for tests of the features that are gated on 0.6.0. */
export const RELEASE_0_5_0 = "78f7fd13";

/** One folder for each commit, with its packages and its builds. Not in `dist`, which `npm run build` empties. */
const CACHE = join(PROJECT, "node_modules/.cache/former-releases");
const INSTALL_TIMEOUT_MS = 300_000;
const SOURCES = ["kv", "package.json", "src"];
/** Matches that release's `tsc` and `scripts/bundle-kv.mjs`, except that the script omits parts of undici. */
const BUNDLE: BuildOptions = {
  bundle: true,
  splitting: true,
  platform: "node",
  format: "esm",
  target: "es2023",
  external: ["level", "classic-level"],
  banner: {
    js: 'import { createRequire as requireFrom } from "node:module";\nconst require = requireFrom(import.meta.url);',
  },
  logLevel: "warning",
};
/**
 * The exports that the simulator needs: the node, the error classes that distinguish operational faults from bugs,
 * and the functions that create, parse and serialise cluster configurations.
 */
const NODE_MODULE = `
export { KvError } from "./src/core/errors.ts";
export { firstClusterConfig } from "./src/core/layout/cluster-config.ts";
export { clusterConfigJson } from "./src/core/layout/config-json.ts";
export { readClusterConfig } from "./src/core/messages/cluster-config.ts";
export { Node } from "./src/node/wiring/node.ts";
export { StorageError } from "./src/ports/storage.ts";`;
const NODE_MODULE_0_8_0 = NODE_MODULE.replace("node/wiring/node.ts", "node/node.ts");
const NODE_MODULE_0_5_0 = `
export { KvError } from "./src/core/errors.ts";
export { firstClusterDocument as firstClusterConfig } from "./src/core/layout/cluster-document.ts";
export { documentJson as clusterConfigJson } from "./src/core/layout/document-json.ts";
export { readDocument as readClusterConfig } from "./src/core/messages/document.ts";
export { Node } from "./src/node/node.ts";
export { StorageError } from "./src/ports/storage.ts";`;
/** Part of the directory name, so that a change to the build settings invalidates the cache. */
const SETTINGS_HASH = createHash("sha256")
  .update(JSON.stringify([SOURCES, BUNDLE, NODE_MODULE, NODE_MODULE_0_5_0]))
  .digest("hex")
  .slice(0, 8);

/** The program of that commit, built and ready to run. */
export interface ReleaseBuild {
  /** The command `kv`. */
  readonly kv: string;
  /** What `node` runs as `kv`. */
  readonly main: string;
  /** The module that exports its class `Node`. */
  readonly node: string;
}

/** Checks that the git history contains the releases above, as `needs` checks for a program. */
export function needsPreviousReleases(): boolean {
  const earlier = [RELEASE_0_9_0, RELEASE_0_8_0, RELEASE_0_7_0, RELEASE_0_6_0, RELEASE_0_5_0];
  return [PREVIOUS_COMMIT, ...earlier].every((commit) => needsCommit(commit));
}

/** Builds the previous release, or an earlier one, unless the build is cached. */
export function previousRelease(commit = PREVIOUS_COMMIT): ReleaseBuild {
  const folder = join(packagesOf(commit), `node-${SETTINGS_HASH}`);
  buildCommit(commit, folder, nodeModuleOf(commit));
  return {
    kv: join(folder, "kv"),
    main: join(folder, "dist/kv/main.js"),
    node: join(folder, "dist/node/node.js"),
  };
}

function nodeModuleOf(commit: string): string {
  if (commit === PREVIOUS_COMMIT || commit === RELEASE_0_9_0) return NODE_MODULE;
  const isRecent = [RELEASE_0_8_0, RELEASE_0_7_0, RELEASE_0_6_0].includes(commit);
  return isRecent ? NODE_MODULE_0_8_0 : NODE_MODULE_0_5_0;
}

/** Builds only `kv`, of any commit. @returns what `node` runs as `kv` */
export function kvOfCommit(commit: string): string {
  const folder = join(packagesOf(commit), `kv-${SETTINGS_HASH}`);
  buildCommit(commit, folder, "");
  return join(folder, "dist/kv/main.js");
}

/** Builds `kv` and the client of any commit. The client loads undici from `node_modules`, as the published one does. */
export function kvAndClientOfCommit(commit: string): {
  readonly main: string;
  readonly client: string;
} {
  const folder = join(packagesOf(commit), `client-${SETTINGS_HASH}`);
  const module = 'export * from "./src/client/client.ts";';
  buildCommit(commit, folder, module, { packages: "external" });
  return { main: join(folder, "dist/kv/main.js"), client: join(folder, "dist/node/node.js") };
}

/** Builds `kv` from the sources in the folder. @returns what `node` runs as `kv` */
export function bundleKv(folder: string): string {
  const paths = { absWorkingDir: folder, entryPoints: ["src/cli/main.ts"], outdir: "dist/kv" };
  buildSync({ ...BUNDLE, ...paths });
  return join(folder, "dist/kv/main.js");
}

function buildCommit(
  commit: string,
  folder: string,
  nodeModule: string,
  moduleOptions: BuildOptions = {},
): void {
  createOnce(folder, (staging) => {
    extract(commit, SOURCES, staging);
    const common = { ...BUNDLE, absWorkingDir: staging };
    bundleKv(staging);
    const stdin = { contents: nodeModule, resolveDir: staging };
    buildSync({
      ...common,
      ...moduleOptions,
      splitting: false,
      stdin,
      outfile: "dist/node/node.js",
    });
    rmSync(join(staging, "src"), { recursive: true });
  });
}

/**
 * Installs the libraries with which the commit was released: today's have other APIs and defaults.
 * @returns the folder below which they resolve
 */
export function packagesOf(commit: string): string {
  const folder = join(CACHE, commit);
  createOnce(folder, (staging) => {
    extract(commit, ["package.json", "package-lock.json"], staging);
    const manifest = readFileSync(join(staging, "package.json"), "utf8");
    const { dependencies } = JSON.parse(manifest) as { dependencies: object };
    // Early releases list the libraries that they bundle under `devDependencies`.
    const dev = "commander" in dependencies ? "--omit=dev" : "--include=dev";
    const flags = [
      "--ignore-scripts",
      "--prefer-offline",
      "--no-audit",
      "--no-fund",
      "--loglevel=error",
    ];
    execFileSync("npm", ["ci", dev, "--prefix", staging, ...flags], {
      timeout: INSTALL_TIMEOUT_MS,
    });
  });
  return folder;
}

function extract(commit: string, paths: readonly string[], folder: string): void {
  const input = execFileSync("git", ["archive", commit, ...paths], {
    cwd: PROJECT,
    maxBuffer: Infinity,
  });
  execFileSync("tar", ["-x", "-C", folder], { input });
}

/** The folder appears by a rename, so a concurrent process sees all of it or nothing. */
function createOnce(folder: string, fill: (staging: string) => void): void {
  if (existsSync(folder)) return;
  mkdirSync(dirname(folder), { recursive: true });
  const staging = mkdtempSync(join(dirname(folder), "draft-"));
  try {
    fill(staging);
    renameSync(staging, folder);
  } catch (error) {
    rmSync(staging, { recursive: true });
    // If the directory exists, another process created it first.
    if (!existsSync(folder)) throw error;
  }
}
