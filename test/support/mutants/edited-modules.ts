import { readFileSync } from "node:fs";
import { join } from "node:path";
import { PROJECT } from "../project.ts";
import { CLIENT_MUTANTS } from "./client.ts";
import { CRDT_MUTANTS } from "./crdt.ts";
import { GRANT_MUTANTS } from "./grants.ts";
import { KEY_HISTORY_MUTANTS } from "./key-history.ts";
import { MUTANTS } from "./table.ts";

/**
 * The edited sources of the modules that a mutant changes, by absolute path.
 *
 * @throws if the text that an edit replaces does not occur exactly once. A mutant that changes
 * nothing proves nothing.
 */
export function editedModules(mutant: string): ReadonlyMap<string, string> {
  const definition =
    MUTANTS.get(mutant) ??
    CLIENT_MUTANTS.get(mutant) ??
    CRDT_MUTANTS.get(mutant) ??
    GRANT_MUTANTS.get(mutant) ??
    KEY_HISTORY_MUTANTS.get(mutant);
  if (definition === undefined) throw new Error(`there is no mutant '${mutant}'`);
  const edited = new Map<string, string>();
  for (const { file, find, replace } of [definition, ...(definition.also ?? [])]) {
    const path = join(PROJECT, `${file}.ts`);
    const parts = (edited.get(path) ?? readFileSync(path, "utf8")).split(find);
    if (parts.length !== 2)
      throw new Error(`'${find}' occurs ${parts.length - 1} times in ${file}.ts`);
    edited.set(path, parts.join(replace));
  }
  return edited;
}
