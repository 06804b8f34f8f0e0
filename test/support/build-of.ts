import {
  existsSync,
  linkSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { dirname, join } from "node:path";
import { MUTANTS } from "./mutants/table.ts";
import type { Edit } from "./mutants/mutant.ts";
import { PROJECT } from "./project.ts";

const BUILD = join(PROJECT, "dist");
/** `npm run build` removes it. */
const MUTANT_BUILDS = join(BUILD, "mutants");

/** The entry point of `kv`: the normal build, or the build of the named mutant. */
export function kvMain(mutant: string | undefined): string {
  if (mutant === undefined) return join(BUILD, "kv/main.js");
  return join(buildOf(mutant), "src/cli/main.js");
}

/**
 * The directory of the built modules. A mutant's directory has its edited modules and links to all
 * others.
 */
export function buildOf(mutant: string | undefined): string {
  if (mutant === undefined) return BUILD;
  const folder = join(MUTANT_BUILDS, mutant);
  if (existsSync(folder)) return folder;
  const edited = editedModules(mutant);
  mkdirSync(MUTANT_BUILDS, { recursive: true });
  const staging = mkdtempSync(join(MUTANT_BUILDS, "draft-"));
  for (const module of modules()) {
    const path = join(staging, `${module}.js`);
    const source = edited.get(module);
    mkdirSync(dirname(path), { recursive: true });
    if (source === undefined) linkSync(join(BUILD, `${module}.js`), path);
    else writeFileSync(path, source);
  }
  try {
    renameSync(staging, folder);
  } catch (error) {
    rmSync(staging, { recursive: true });
    // If the directory exists, another process created it first.
    if (!existsSync(folder)) throw error;
  }
  return folder;
}

/**
 * The edited sources of the modules that a mutant changes, by build path without `.js`.
 *
 * @throws if the text that an edit replaces does not occur exactly once. A mutant that changes
 * nothing proves nothing.
 */
export function editedModules(mutant: string): ReadonlyMap<string, string> {
  const definition = MUTANTS.get(mutant);
  if (definition === undefined) throw new Error(`there is no mutant '${mutant}'`);
  const edited = new Map<string, string>();
  for (const edit of [definition, ...(definition.also ?? [])])
    edited.set(edit.file, applyEdit(edit, edited.get(edit.file)));
  return edited;
}

function applyEdit({ file, find, replace }: Edit, edited: string | undefined): string {
  const source = edited ?? readFileSync(join(BUILD, `${file}.js`), "utf8");
  const occurrences = source.split(find).length - 1;
  if (occurrences === 1) return source.replace(find, () => replace);
  throw new Error(`'${find}' occurs ${occurrences} times in ${file}.js`);
}

/** Without `.js`. */
function modules(): readonly string[] {
  return ["src", "test"].flatMap((top) =>
    readdirSync(join(BUILD, top), { recursive: true, encoding: "utf8" })
      .filter((name) => name.endsWith(".js"))
      .map((name) => join(top, name.slice(0, -".js".length))),
  );
}
