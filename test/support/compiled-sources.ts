import { existsSync } from "node:fs";
import { dirname, join, relative, resolve, sep } from "node:path";
import type { Plugin } from "vitest/config";
import { isBuildCurrent } from "../../scripts/steps.mjs";

const ROOT = resolve(import.meta.dirname, "../..");
const IS_BUILD_CURRENT = isBuildCurrent();

/**
 * Makes tests import `src` from the build, which Node loads natively. Vitest would otherwise transform
 * every module, and turn each use of an import into a getter call. With a stale build or in watch
 * mode, tests import the sources.
 */
export function compiledSources(): Plugin {
  let isEnabled = false;
  return {
    name: "compiled-sources",
    enforce: "pre",
    config: () => ({ test: { server: { deps: { external: [/\/dist\/src\//] } } } }),
    configureVitest({ vitest }) {
      isEnabled = IS_BUILD_CURRENT && !vitest.config.watch;
    },
    resolveId(specifier, importer) {
      if (!isEnabled || importer === undefined || !specifier.startsWith(".")) return undefined;
      const source = relative(ROOT, resolve(dirname(importer), specifier));
      const compiled = join(ROOT, "dist", source.replace(/\.ts$/, ".js"));
      // Most of src/pages is only bundled.
      return source.startsWith(`src${sep}`) && existsSync(compiled) ? compiled : undefined;
    },
  };
}
