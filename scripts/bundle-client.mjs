// Builds the client in dist/client as a separate package that depends only on undici. `npm pack
// ./dist/client` packs it as `quorate-client`, and `quorate` exports the same files. It is separate
// because npm cannot install part of a package: even optional dependencies are installed.
import { copyFileSync, mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { build } from "esbuild";
import { writeDeclarations } from "./bundle/declarations.mjs";
import { writeMetafile } from "./bundle/metafile.mjs";

const FALLBACK = "require-fallback.mjs";
const root = join(import.meta.dirname, "..");
const outdir = join(root, "dist", "client");
const built = join(root, "dist", "src", "client", "client.js");
rmSync(outdir, { recursive: true, force: true });
mkdirSync(outdir, { recursive: true });

const bundle = async (format, name, banner) => {
  const { metafile } = await build({
    absWorkingDir: root,
    entryPoints: [built],
    outfile: join(outdir, name),
    bundle: true,
    platform: "node",
    target: "node20.18",
    format,
    // Users audit and update undici themselves.
    packages: "external",
    banner: { js: banner },
    metafile: true,
    logLevel: "warning",
  });
  writeMetafile(`client-${format}`, metafile);
  return metafile;
};
await bundle("cjs", "client.cjs", "");
const metafile = await bundle("esm", "bundlers.mjs", `import "./${FALLBACK}";`);
copyFileSync(join(import.meta.dirname, "bundle", FALLBACK), join(outdir, FALLBACK));

// `import` and `require` share one KvError, so that `instanceof` holds between them.
const names = Object.values(metafile.outputs).flatMap((output) => output.exports);
writeFileSync(join(outdir, "client.mjs"), `export { ${names.join(", ")} } from "./client.cjs";\n`);
writeDeclarations(built.replace(/\.js$/, ".d.ts"), outdir);

const { version, license, repository, sideEffects, main, types, exports, dependencies, engines } =
  JSON.parse(readFileSync(join(root, "package.json"), "utf8"));
const manifest = {
  name: "quorate-client",
  version,
  description: "The client of Quorate, a quorum-replicated distributed key-value store",
  license,
  repository,
  type: "commonjs",
  sideEffects,
  main,
  types,
  exports,
  dependencies: { undici: dependencies.undici },
  engines,
};
const here = JSON.stringify(manifest, null, 2).replaceAll('"./dist/client/', '"./');
writeFileSync(join(outdir, "package.json"), `${here}\n`);
copyFileSync(join(root, "LICENSE"), join(outdir, "LICENSE"));
// The pages that this one links to are in the package `quorate`.
const page = readFileSync(join(root, "docs", "CLIENT.md"), "utf8");
writeFileSync(
  join(outdir, "README.md"),
  page
    .replaceAll(/\[([^\]]+)\]\((?!https?:)[^)]*\)/g, "$1")
    .replaceAll('from "quorate"', 'from "quorate-client"'),
);
