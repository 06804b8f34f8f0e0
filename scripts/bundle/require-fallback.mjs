// Shipped with the client's build for bundlers, which imports it before undici.
//
// undici is CommonJS and loads the modules of Node.js with `require`, some of them lazily. In an ES module that esbuild
// has bundled, those calls throw "Dynamic require is not supported" unless a global `require` exists.
import { createRequire } from "node:module";
import process from "node:process";

try {
  require("node:net");
} catch {
  // Only built-in modules are loaded through it, so any absolute path will do.
  globalThis.require ??= createRequire(process.execPath);
}
