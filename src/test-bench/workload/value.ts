import { SeededRng } from "../../simulation/adapters/seeded-rng.ts";

/**
 * Every byte of a value is derived from its version, so no wrong byte goes unnoticed. A value does not compress, so
 * that a table of LevelDB holds as many bytes as were written.
 */
export function valueOf(version: string, bytes: number): Buffer {
  const head = Buffer.from(`${version}\n`);
  return Buffer.concat([head, new SeededRng(version).bytes(Math.max(0, bytes - head.length))]);
}

/**
 * @returns the version of a value. Bytes that no client wrote yield a version that no client wrote.
 */
export function versionOf(value: Uint8Array): string {
  const bytes = Buffer.from(value);
  const version = bytes.subarray(0, Math.max(0, bytes.indexOf("\n"))).toString("latin1");
  const isIntact = version !== "" && valueOf(version, bytes.byteLength).equals(bytes);
  return isIntact ? version : `damaged: ${bytes.toString("base64")}`;
}
