import { mkdirSync, statSync } from "node:fs";
// Not a named import, which would fail on an old Node.js before `main.ts` can reject it.
import module from "node:module";
import { dirname, isAbsolute, join } from "node:path";
import process from "node:process";
import type { Env } from "./settings/effective.ts";

/** Keeps V8's compiled code for the next start, if the user has a safe place for it. `NODE_COMPILE_CACHE` comes first. */
export function useCompileCache(env: Env): void {
  if (module.getCompileCacheDir() !== undefined || "NODE_DISABLE_COMPILE_CACHE" in env) return;
  const directory = compileCacheDirectory(env, process.geteuid?.());
  if (directory !== undefined) module.enableCompileCache(directory);
}

/**
 * Creates `kv` in the user's cache directory. Whoever can write there can run code as this user. So Node's default,
 * which is in the shared /tmp, will not do. Nor will another user's home, which `sudo -E` passes on.
 *
 * @returns undefined if there is no such directory that only `uid` controls
 */
export function compileCacheDirectory(
  { XDG_CACHE_HOME = "", HOME = "" }: Env,
  uid: number | undefined,
): string | undefined {
  const caches = isAbsolute(XDG_CACHE_HOME) ? XDG_CACHE_HOME : join(HOME, ".cache");
  if (!isAbsolute(caches)) return undefined;
  const directory = join(caches, "kv");
  const isPrivate = (path: string): boolean => {
    const stats = statSync(path);
    return stats.uid === uid && (stats.mode & 0o022) === 0;
  };
  try {
    for (const path of [caches, directory]) {
      if (statSync(path, { throwIfNoEntry: false }) === undefined) {
        if (!isPrivate(dirname(path))) return undefined;
        // With `recursive`, it is no error if another kv has just created it.
        mkdirSync(path, { mode: 0o700, recursive: true });
      }
      if (!isPrivate(path)) return undefined;
    }
    return directory;
  } catch {
    // The home directory is missing or read-only. Without a cache, kv only starts more slowly.
    return undefined;
  }
}
