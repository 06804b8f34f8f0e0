import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { Subprocess } from "../../support/processes/real-kv.ts";
import { programFolder } from "../install/snippets.ts";

interface Site {
  readonly nodes: readonly { readonly url: string }[];
}

test("kv dev --port 0 runs beside another one, also with two sites, and prints the URLs", async () => {
  const folder = await programFolder();
  onTestFinished(() => folder[Symbol.asyncDispose]());
  const start = async (sites: string): Promise<readonly Site[]> => {
    const flags = ["--nodes", "1", "--sites", sites, "--data", join(folder.path, sites)];
    const dev = new Subprocess(["dev", "--port", "0", ...flags, "-o", "jsonl"], {
      cwd: folder.path,
    });
    onTestFinished(async () => {
      dev.child.kill("SIGTERM");
      await dev.ended;
    });
    await dev.waitForOutput(/"nodes".*\n/);
    const line = JSON.parse(dev.stdout) as Site & { readonly sites?: readonly Site[] };
    return line.sites ?? [line];
  };
  const sites = [...(await start("1")), ...(await start("2"))];
  const urls = sites.flatMap(({ nodes }) => nodes.map(({ url }) => url));
  expect(new Set(urls).size).toBe(3);
  for (const url of urls) expect((await fetch(`${url}/readyz`)).status).toBe(200);
});
