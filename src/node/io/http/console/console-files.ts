import { createHash } from "node:crypto";
import { existsSync } from "node:fs";
import { readdir, readFile } from "node:fs/promises";
import { dirname, extname, join } from "node:path";
import { compressed } from "../response/coding.ts";
import type { Coding } from "../response/coding.ts";

/** A static file of the console or the playground. */
export interface ConsoleFile {
  readonly type: string;
  /** A hash of the uncompressed content. */
  readonly etag: string;
  /** The file name contains a content hash, so browsers can cache the file indefinitely. */
  readonly isImmutable: boolean;
  readonly content: Uint8Array;
  /** The compressed content, computed on first use and then cached. */
  coded(coding: Coding): Promise<Uint8Array>;
}

const TYPES: ReadonlyMap<string, string> = new Map([
  [".css", "text/css; charset=utf-8"],
  [".html", "text/html; charset=utf-8"],
  [".js", "text/javascript; charset=utf-8"],
  [".svg", "image/svg+xml"],
  [".txt", "text/plain; charset=utf-8"],
]);
/** The pattern of the hashed names that esbuild produces in scripts/bundle-pages.mjs. */
const NAMED_BY_CONTENT = /-[0-9A-Z]{8}\.\w+$/;

/**
 * Reads all files in a directory, by name.
 * @throws if the directory does not exist
 */
export async function readConsoleFiles(folder: string): Promise<ReadonlyMap<string, ConsoleFile>> {
  const names = await readdir(folder);
  const files = names.map(
    async (name) => [name, fileOf(name, await readFile(join(folder, name)))] as const,
  );
  return new Map(await Promise.all(files));
}

function fileOf(name: string, content: Uint8Array): ConsoleFile {
  const codings = new Map<Coding, Promise<Uint8Array>>();
  return {
    type: TYPES.get(extname(name)) ?? "application/octet-stream",
    etag: `"${createHash("sha256").update(content).digest("hex").slice(0, 16)}"`,
    isImmutable: NAMED_BY_CONTENT.test(name),
    content,
    coded(coding) {
      const made = codings.get(coding) ?? compressed(content, coding);
      codings.set(coding, made);
      return made;
    },
  };
}

/** The output directory of `npm run build`, whether this code runs from dist/kv, dist/src or the sources. */
export function builtFolder(): string {
  let folder = import.meta.dirname;
  while (!existsSync(join(folder, "package.json")) && dirname(folder) !== folder) {
    folder = dirname(folder);
  }
  return join(folder, "dist");
}
