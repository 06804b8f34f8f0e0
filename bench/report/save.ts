import { mkdir, writeFile } from "node:fs/promises";
import { join } from "node:path";

/** Saves the data and an HTML page under one name. @returns their paths, for the terminal. */
export async function save(
  out: string,
  name: string,
  { results, page }: { readonly results: unknown; readonly page: string },
): Promise<string> {
  await mkdir(out, { recursive: true });
  await writeFile(join(out, `${name}.json`), `${JSON.stringify(results, null, 1)}\n`);
  await writeFile(join(out, `${name}.html`), page);
  return `in ${out}: ${name}.json, ${name}.html`;
}
