// Bundles the command line into dist/kv: Node finds, reads and links a few files instead of hundreds, so
// that `kv` and its nodes start in two thirds of the time (`time ./kv --version`, and the same of
// dist/src/cli/main.js). It is the code of dist/src and its packages.
import { rmSync } from "node:fs";
import { join } from "node:path";
import { build } from "esbuild";
import { writeLicences } from "./bundle/licences.mjs";
import { writeMetafile } from "./bundle/metafile.mjs";
import { partsOfUndici } from "./bundle/undici.mjs";

const root = join(import.meta.dirname, "..");
const outdir = join(root, "dist", "kv");
// The parts are named after their content, so those of earlier builds would stay.
rmSync(outdir, { recursive: true, force: true });
// Tests make broken builds of this one, and keep them.
rmSync(join(root, "dist", "mutants"), { recursive: true, force: true });
const { metafile } = await build({
  absWorkingDir: root,
  entryPoints: [join(root, "dist", "src", "cli", "main.js")],
  outdir,
  bundle: true,
  // A command then loads only what it needs.
  splitting: true,
  platform: "node",
  format: "esm",
  // It finds its native part relative to where it is installed.
  external: ["level"],
  plugins: [partsOfUndici],
  // Packages that are not ES modules call `require` for modules of Node.
  banner: {
    js: 'import { createRequire as requireFrom } from "node:module";\nconst require = requireFrom(import.meta.url);',
  },
  metafile: true,
  logLevel: "warning",
});
writeLicences(metafile, outdir);
writeMetafile("kv", metafile);
