import { createContext, runInContext } from "node:vm";
import { build } from "esbuild";
import { PROJECT } from "./project.ts";

/** The browser globals that the code under test needs. */
const WEB = { atob, btoa, TextDecoder, TextEncoder };

/** Removes the built-ins that Safari 16.4 lacks, and for which the playground has polyfills. */
const OLD_BROWSER = `
  for (const { prototype } of [Map, WeakMap]) delete prototype.getOrInsert, delete prototype.getOrInsertComputed;
  for (const name of Object.getOwnPropertyNames(Set.prototype))
    if (/^is|union|intersection|difference/i.test(name)) delete Set.prototype[name];
  delete Map.groupBy, delete Promise.withResolvers;
  delete this.DisposableStack, delete this.AsyncDisposableStack, delete this.SuppressedError;`;

/**
 * Bundles a module for the oldest supported browser, and runs it without access to Node's APIs.
 * @param path relative to the project root
 * @returns the module's exports
 */
export async function inBrowser<Exports>(path: string): Promise<Exports> {
  const { outputFiles } = await build({
    absWorkingDir: PROJECT,
    entryPoints: [path],
    bundle: true,
    format: "iife",
    globalName: "exported",
    platform: "browser",
    target: "safari16.4",
    write: false,
    logLevel: "silent",
  });
  const [{ text } = { text: "" }] = outputFiles;
  return runInContext(`${OLD_BROWSER} ${text}; exported;`, createContext({ ...WEB })) as Exports;
}
