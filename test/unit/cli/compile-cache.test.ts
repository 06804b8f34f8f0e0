import { chmodSync, mkdirSync, readdirSync, statSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { compileCacheDirectory } from "../../../src/cli/compile-cache.ts";
import { temporaryFolder } from "../../support/temporary-folder.ts";

const uid = process.geteuid?.() ?? 0;

test("the cache is a private directory in XDG_CACHE_HOME, or else in ~/.cache", () => {
  const HOME = temporaryFolder();
  expect(compileCacheDirectory({ HOME, XDG_CACHE_HOME: "" }, uid)).toBe(join(HOME, ".cache/kv"));
  expect(statSync(join(HOME, ".cache/kv")).mode & 0o777).toBe(0o700);
  expect(compileCacheDirectory({ XDG_CACHE_HOME: HOME }, uid)).toBe(join(HOME, "kv"));
});

test("there is no cache without a home directory, and none is created", () => {
  const folder = temporaryFolder();
  expect(compileCacheDirectory({}, uid)).toBeUndefined();
  expect(compileCacheDirectory({ HOME: join(folder, "missing") }, uid)).toBeUndefined();
  expect(readdirSync(folder)).toEqual([]);
});

test("another user's home is neither written nor read, as under sudo -E", () => {
  const HOME = temporaryFolder();
  expect(compileCacheDirectory({ HOME }, uid + 1)).toBeUndefined();
  expect(readdirSync(HOME)).toEqual([]);
  compileCacheDirectory({ HOME }, uid);
  expect(compileCacheDirectory({ HOME }, uid + 1)).toBeUndefined();
});

test.for([".cache", ".cache/kv"])("there is no cache if others can write %s", (path) => {
  const HOME = temporaryFolder();
  mkdirSync(join(HOME, ".cache/kv"), { recursive: true, mode: 0o700 });
  chmodSync(join(HOME, path), 0o777);
  expect(compileCacheDirectory({ HOME }, uid)).toBeUndefined();
});
