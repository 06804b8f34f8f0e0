import { createContext, runInContext } from "node:vm";
import { build } from "esbuild";
import { PROJECT } from "./project.ts";

/** The browser globals that the code under test needs. */
const WEB = { atob, btoa, TextDecoder, TextEncoder };

/**
 * Bundles a module as for a web page, and runs it where nothing of Node is in reach.
 *
 * @param path within the project
 * @returns what the module exports
 */
export async function inBrowser<Exports>(path: string): Promise<Exports> {
  const { outputFiles } = await build({
    absWorkingDir: PROJECT,
    entryPoints: [path],
    bundle: true,
    format: "iife",
    globalName: "exported",
    platform: "browser",
    write: false,
    logLevel: "silent",
  });
  const [{ text } = { text: "" }] = outputFiles;
  return runInContext(`${text}; exported;`, createContext({ ...WEB })) as Exports;
}
