import { fstatSync, writeSync } from "node:fs";
import process from "node:process";
import { Writable } from "node:stream";
import type { Shell } from "../shell.ts";

const STDOUT = 1;

/**
 * The process's stdout. For a file, Node.js ignores short writes: on a nearly full disk, output would be lost and the
 * command would seem to succeed. This stream writes the remainder or fails.
 */
export function openStdout(): Shell["stdout"] {
  return fstatSync(STDOUT).isFile() ? new Writable({ write: writeAll }) : process.stdout;
}

function writeAll(piece: Uint8Array, _: string, onDone: (error?: Error) => void): void {
  try {
    for (let at = 0; at < piece.length;) at += writeSync(STDOUT, piece, at);
    onDone();
  } catch (error) {
    onDone(error as Error);
  }
}
