// Builds the client in dist/client as a separate package that depends only on undici. `npm pack
// ./dist/client` packs it as `quorate-client`, and `quorate` exports the same files. It is separate
// because npm cannot install part of a package: even optional dependencies are installed.
import { copyFileSync, mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import { build } from "esbuild";
import { declarationsOf, writeDeclarations } from "./bundle/declarations.mjs";
import { writeMetafile } from "./bundle/metafile.mjs";
import { root } from "./root.mjs";

const ADAPTERS = ["keyv", "unstorage", "express-session"];
const CLIENT_BUILDS = {
  ".cjs": "client.cjs",
  ".mjs": "client.mjs",
  ".bundlers.mjs": "bundlers.mjs",
};
const outdir = join(root, "dist", "client");
const client = join(root, "src", "client", "client.ts");
rmSync(outdir, { recursive: true, force: true });
mkdirSync(outdir, { recursive: true });

const bundle = async (entry, name, options) => {
  const { metafile } = await build({
    absWorkingDir: root,
    entryPoints: [entry],
    outfile: join(outdir, name),
    bundle: true,
    platform: "node",
    // An application's bundler or test runner parses this code too, and may not know `using`.
    target: "es2023",
    format: name.endsWith(".cjs") ? "cjs" : "esm",
    // Users audit and update undici themselves.
    packages: "external",
    metafile: true,
    logLevel: "warning",
    ...options,
  });
  return metafile;
};
/** Replaces the matching imports with an import of another file of the package. */
const redirect = (filter, file) => ({
  name: "redirect",
  setup: ({ onResolve }) => onResolve({ filter }, () => ({ path: `./${file}`, external: true })),
});
writeMetafile("client-cjs", await bundle(client, "client.cjs"));
const metafile = await bundle(client, "bundlers.mjs", {
  plugins: [redirect(/^\.\/undici\.ts$/, "undici-pool.mjs")],
});
writeMetafile("client-esm", metafile);
for (const name of ["undici-pool.mjs", "require-fallback.mjs"]) {
  copyFileSync(join(root, "scripts", "bundle", name), join(outdir, name));
}

// `import` and `require` share one KvError, so that `instanceof` holds between them.
const names = Object.values(metafile.outputs).flatMap((output) => output.exports);
writeFileSync(join(outdir, "client.mjs"), `export { ${names.join(", ")} } from "./client.cjs";\n`);

// Each build of an adapter imports the matching build of the client, so a program has one copy of its classes.
const importing = (file) => redirect(/^\.\.\/client\.ts$/, file);
const adapters = ADAPTERS.map((name) => join(dirname(client), "adapters", `${name}.ts`));
for (const entry of adapters) {
  for (const [ending, file] of Object.entries(CLIENT_BUILDS)) {
    const name = basename(entry, ".ts") + ending;
    writeMetafile(`client-${name}`, await bundle(entry, name, { plugins: [importing(file)] }));
  }
}
writeDeclarations([client, ...adapters].map(declarationsOf), outdir);

const {
  version,
  license,
  repository,
  sideEffects,
  main,
  types,
  typesVersions,
  exports,
  dependencies,
  engines,
} = JSON.parse(readFileSync(join(root, "package.json"), "utf8"));
// The test cluster contains the server.
delete exports["./testing"];
delete typesVersions["*"].testing;
const manifest = {
  name: "quorate-client",
  version,
  description: "The client of Quorate, a quorum-replicated distributed key-value store",
  license,
  repository,
  type: "commonjs",
  sideEffects: sideEffects.filter((file) => file.startsWith("./dist/client/")),
  main,
  types,
  typesVersions,
  exports,
  dependencies: { undici: dependencies.undici },
  engines,
};
const here = JSON.stringify(manifest, null, 2).replaceAll('"./dist/client/', '"./');
writeFileSync(join(outdir, "package.json"), `${here}\n`);
copyFileSync(join(root, "LICENSE"), join(outdir, "LICENSE"));
// The pages that this one links to are in the package `quorate`.
const page = readFileSync(join(root, "docs", "reference", "client.md"), "utf8");
writeFileSync(
  join(outdir, "README.md"),
  page.replaceAll(/\[([^\]]+)\]\((?!https?:)[^)]*\)/g, "$1"),
);
