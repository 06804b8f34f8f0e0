import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";

const PACKAGE = /^node_modules\/(?:@[^/]+\/)?[^/]+/;

/** Writes the licences of the packages included in a bundle, as those licences require. */
export function writeLicences(metafile, folder) {
  const used = Object.values(metafile.outputs).flatMap(({ inputs }) => Object.keys(inputs));
  const packages = new Set(used.flatMap((path) => PACKAGE.exec(path) ?? []));
  const texts = [...packages].sort().map((path) => {
    const { name, version } = JSON.parse(readFileSync(join(path, "package.json"), "utf8"));
    const file = readdirSync(path).find((entry) => /^licen[cs]e/i.test(entry));
    if (file === undefined) throw new Error(`${path} has no licence`);
    return `${name} ${version}\n\n${readFileSync(join(path, file), "utf8").trim()}\n`;
  });
  writeFileSync(join(folder, "LICENCES.txt"), texts.join(`\n${"-".repeat(80)}\n\n`));
}
