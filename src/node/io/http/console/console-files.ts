import { createHash } from "node:crypto";
import { existsSync } from "node:fs";
import { readdir, readFile } from "node:fs/promises";
import { dirname, extname, join } from "node:path";
import { compressed } from "../response/coding.ts";
import type { Coding } from "../response/coding.ts";

/** What a browser loads for the console or the playground. */
export interface ConsoleFile {
  readonly type: string;
  /** Of the content, however it is coded. */
  readonly etag: string;
  /** Its name has a hash of its content, so that nothing else will ever have this name. */
  readonly isLasting: boolean;
  readonly content: Uint8Array;
  /** The content as this coding has it. It is made once, when somebody first asks for it. */
  coded(coding: Coding): Promise<Uint8Array>;
}

const TYPES: ReadonlyMap<string, string> = new Map([
  [".css", "text/css; charset=utf-8"],
  [".html", "text/html; charset=utf-8"],
  [".js", "text/javascript; charset=utf-8"],
  [".svg", "image/svg+xml"],
  [".txt", "text/plain; charset=utf-8"],
]);
/** As scripts/bundle-pages.mjs has esbuild name them. */
const NAMED_BY_CONTENT = /-[0-9A-Z]{8}\.\w+$/;

/** The files in a folder, by name. @throws if it is not there */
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
    isLasting: NAMED_BY_CONTENT.test(name),
    content,
    coded(coding) {
      const made = codings.get(coding) ?? compressed(content, coding);
      codings.set(coding, made);
      return made;
    },
  };
}

/** What `npm run build` makes: the same folder for the bundle in dist/kv, the modules in dist/src and the sources. */
export function builtFolder(): string {
  let folder = import.meta.dirname;
  while (!existsSync(join(folder, "package.json")) && dirname(folder) !== folder) {
    folder = dirname(folder);
  }
  return join(folder, "dist");
}
