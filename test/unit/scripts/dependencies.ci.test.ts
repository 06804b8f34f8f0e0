import { readdirSync, readFileSync } from "node:fs";
import { isBuiltin } from "node:module";
import { join } from "node:path";
import type { Metafile } from "esbuild";
import { expect, test } from "vitest";
import { PROJECT } from "../../support/project.ts";

interface Manifest {
  readonly dependencies: Readonly<Record<string, string>>;
}

interface Lockfile {
  readonly packages: Readonly<
    Record<string, { readonly dev?: boolean; readonly resolved?: string }>
  >;
}

const PACKAGE_NAME = /^(?:@[^/]+\/)?[^/]+/;
const PACKAGE_FOLDER = /^.*node_modules\/(?:@[^/]+\/)?[^/]+/;

const manifest = readJson("package.json") as Manifest;
const lockfile = readJson("package-lock.json") as Lockfile;

test("the dependencies in package.json are exactly the packages that the shipped bundles import, and the binding of level", () => {
  const shipped = [...importedPackages(metafiles()), "classic-level"].toSorted();
  expect(shipped).toEqual(Object.keys(manifest.dependencies));
});

test("the binding of level is pinned, because an installed package has no lockfile", () => {
  expect(manifest.dependencies["classic-level"]).toMatch(/^\d+\.\d+\.\d+$/);
  const bindings = Object.keys(lockfile.packages).filter((it) => it.endsWith("/classic-level"));
  expect(bindings).toEqual(["node_modules/classic-level"]);
});

test("npm audit --omit=dev sees every bundled package, including transitive ones", () => {
  const bundled = bundledFolders(metafiles());
  const production = Object.entries(lockfile.packages).filter(([, { dev }]) => dev !== true);
  const audited = new Set(production.map(([folder]) => folder));
  // A known transitive dependency, which shows that the list includes those.
  expect(bundled).toContain("node_modules/sonic-boom");
  expect(bundled.filter((folder) => !audited.has(folder))).toEqual([]);
});

test("the client bundles no packages, and declares its dependencies with version ranges", () => {
  const builds = metafiles("client-");
  const { dependencies } = readJson("dist/client/package.json") as Manifest;
  expect(bundledFolders(builds)).toEqual([]);
  expect(importedPackages(builds)).toEqual(Object.keys(dependencies));
  expect(dependencies).toEqual({ undici: expect.stringMatching(/^\^\d/) });
  expect(manifest.dependencies).toMatchObject(dependencies);
});

test("the lockfile records no download addresses, so it works with any registry", () => {
  const pinned = Object.entries(lockfile.packages).filter(([, it]) => it.resolved !== undefined);
  expect(pinned).toEqual([]);
});

function readJson(path: string): unknown {
  return JSON.parse(readFileSync(join(PROJECT, path), "utf8"));
}

/** The build writes one metafile for each bundle. */
function metafiles(prefix = ""): Metafile[] {
  return readdirSync(join(PROJECT, "dist/metafiles"))
    .filter((name) => name.startsWith(prefix))
    .map((name) => readJson(`dist/metafiles/${name}`) as Metafile);
}

/** The packages that the project's own code imports, whether they are bundled or external. */
function importedPackages(builds: readonly Metafile[]): string[] {
  const names = builds
    .flatMap(({ inputs }) => Object.entries(inputs))
    .filter(([path]) => !PACKAGE_FOLDER.test(path))
    .flatMap(([, { imports }]) => imports.map(({ original, path }) => original ?? path))
    .filter((specifier) => /^[@a-z]/.test(specifier) && !isBuiltin(specifier))
    .flatMap((specifier) => PACKAGE_NAME.exec(specifier) ?? []);
  return [...new Set(names)].toSorted();
}

/** The folders of all packages that have code in a bundle, named as in the lockfile. */
function bundledFolders(builds: readonly Metafile[]): string[] {
  const folders = builds
    .flatMap(({ outputs }) => Object.values(outputs))
    .flatMap(({ inputs }) => Object.keys(inputs))
    .flatMap((path) => PACKAGE_FOLDER.exec(path) ?? []);
  return [...new Set(folders)];
}
