// Shipped with the client's build for bundlers. See undici-pool.mjs.
import { createRequire } from "node:module";
import process from "node:process";

/** Defines a global `require` if the bundle has none, and returns a function that removes it again. */
export function defineRequire() {
  try {
    require("node:net");
    return () => {};
  } catch {
    if ("require" in globalThis) return () => {};
    // Only built-in modules are loaded through it, so any absolute path will do.
    globalThis.require = createRequire(process.execPath);
    return () => delete globalThis.require;
  }
}

export const removeImportRequire = defineRequire();
