// Builds `quorate/testing` in dist/testing: a small entry point, the nodes, and the thread that can run them.
import { rmSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { join } from "node:path";
import { build } from "esbuild";
import { declarationsOf, writeDeclarations } from "./bundle/declarations.mjs";
import { writeLicences } from "./bundle/licences.mjs";
import { writeMetafile } from "./bundle/metafile.mjs";
import { root } from "./root.mjs";

const CLIENT = "../client/client.cjs";
const outdir = join(root, "dist", "testing");
const source = join(root, "src", "testing");
rmSync(outdir, { recursive: true, force: true });

/** A program has one copy of the client's classes, and loads the nodes only where they run. */
const sharedFiles = {
  name: "shared-files",
  setup({ onResolve }) {
    onResolve({ filter: /\/client\/client\.ts$/ }, () => ({ path: CLIENT, external: true }));
    onResolve({ filter: /^\.\/nodes\.ts$/ }, ({ resolveDir }) =>
      resolveDir === source ? { path: "./nodes.cjs", external: true } : undefined,
    );
  },
};
const { metafile } = await build({
  absWorkingDir: root,
  entryPoints: ["testing.ts", "nodes.ts", "worker.ts"].map((name) => join(source, name)),
  outdir,
  outExtension: { ".js": ".cjs" },
  bundle: true,
  platform: "node",
  // As for the client.
  target: "es2023",
  format: "cjs",
  // Jest supports `import()` only with a flag.
  supported: { "dynamic-import": false },
  minifyWhitespace: true,
  plugins: [sharedFiles],
  metafile: true,
  logLevel: "warning",
});
writeLicences(metafile, outdir);
writeMetafile("testing", metafile);

writeDeclarations([declarationsOf(join(source, "testing.ts"))], outdir, {
  client: join(outdir, CLIENT),
});
const names = Object.keys(createRequire(import.meta.url)(join(outdir, "testing.cjs")));
writeFileSync(
  join(outdir, "testing.mjs"),
  `export { ${names.join(", ")} } from "./testing.cjs";\n`,
);
