import { readdirSync } from "node:fs";
import { join } from "node:path";
import { build } from "esbuild";
import { ROOT } from "../../root.ts";

const SCRIPTS = join(ROOT, "bench", "k6");
const BUNDLES = join(ROOT, "dist", "k6");

export function scriptNames(): readonly string[] {
  return readdirSync(SCRIPTS)
    .filter((file) => file.endsWith(".ts"))
    .map((file) => file.slice(0, -".ts".length));
}

/**
 * Bundles a script into one file for k6 0.48 to 2. The older parser supports no syntax above
 * ES2017.
 */
export async function bundleForK6(script: string): Promise<string> {
  const outfile = join(BUNDLES, `${script}.js`);
  await build({
    entryPoints: [join(SCRIPTS, `${script}.ts`)],
    outfile,
    bundle: true,
    format: "esm",
    target: "es2017",
    external: ["k6", "k6/*"],
  });
  return outfile;
}

/** The file that k6 would get, run by Node with the shim's modules in place of k6's. */
export async function bundleForShim(script: string): Promise<string> {
  const forK6 = await bundleForK6(script);
  const shim = (file: string): string => join(SCRIPTS, "shim", `${file}.ts`);
  const outfile = join(BUNDLES, `${script}.shim.mjs`);
  await build({
    stdin: {
      contents: `import * as script from ${JSON.stringify(forK6)};
        import { runScript } from ${JSON.stringify(shim("runner"))};
        await runScript(script);`,
      resolveDir: SCRIPTS,
    },
    outfile,
    bundle: true,
    format: "esm",
    platform: "node",
    target: "node20",
    banner: { js: "globalThis.__ENV = process.env;" },
    external: ["undici"],
    alias: {
      "k6/http": shim("http"),
      "k6/metrics": shim("metrics"),
      "k6/data": shim("data"),
      "k6/execution": shim("execution"),
      k6: shim("k6"),
    },
  });
  return outfile;
}
