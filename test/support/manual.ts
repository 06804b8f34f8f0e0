import { readFileSync } from "node:fs";
import { join } from "node:path";
import { PROJECT } from "./project.ts";

/** The shell code blocks between a heading of a page in `docs` and the next heading. @throws if there are none */
export function documentedScripts(page: string, heading: string): readonly string[] {
  const sections = readFileSync(join(PROJECT, "docs", page), "utf8").split(/^##+ /m);
  const section = sections.find((text) => text.startsWith(`${heading}\n`)) ?? "";
  const scripts = [...section.matchAll(/^```sh\n(.*?)^```/gms)].map(([, script = ""]) => script);
  if (scripts.length === 0) throw new Error(`${page} has no commands under "${heading}"`);
  return scripts;
}

/** Makes a documented script call `./kv`, which the test has linked into its working directory. */
export function withLocalKv(script: string): string {
  return script.replaceAll(/^( *|exec )kv /gm, "$1./kv ");
}
