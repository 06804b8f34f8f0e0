import { expect } from "vitest";
import { kv } from "../processes/shell.ts";

/** Mirrors a bucket between two real clusters, and waits for the first copy. */
export async function addMirror(
  bucket: string,
  source: readonly string[],
  target: readonly string[],
): Promise<void> {
  const [from, to] = [source.join(","), target.join(",")];
  for (const flags of [
    ["--to", to, "-e", from],
    ["--from", from, "-e", to, "--wait"],
  ]) {
    // A new cluster refuses mirrors until it has finalised its release.
    await expect
      .poll(() => kv(["mirror", "add", bucket, ...flags]), { timeout: 60_000 })
      .toMatchObject({ exitCode: 0 });
  }
}
