/**
 * `npm run bench -- k6 SCRIPT`: runs a script of bench/k6 with k6. Where k6 is missing it says so, and runs the script
 * with a small shim in Node.
 */
import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { parseArgs } from "node:util";
import { bundleForK6, bundleForShim, scriptNames } from "./bundle.ts";

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    url: { type: "string" },
    rate: { type: "string" },
    seconds: { type: "string" },
    shim: { type: "boolean", default: false },
  },
});
const [script = ""] = positionals;
if (!scriptNames().includes(script)) {
  console.error(
    `usage: npm run bench -- k6 ${scriptNames().join("|")} [--url URL,…] [--rate N] [--seconds N] [--shim]`,
  );
  process.exit(2);
}

const settings = Object.entries({
  KV_URL: values.url,
  KV_RATE: values.rate,
  KV_SECONDS: values.seconds,
}).filter((entry): entry is [string, string] => entry[1] !== undefined);
const env = {
  ...process.env,
  ...Object.fromEntries(settings),
  // k6 from 1.2 would fetch extensions that a script imports.
  K6_AUTO_EXTENSION_RESOLUTION: "false",
};

async function run(command: string, args: readonly string[]): Promise<number> {
  const child = spawn(command, args, { stdio: "inherit", env });
  const [code] = await once(child, "exit");
  return typeof code === "number" ? code : 1;
}

const hasK6 = spawnSync("k6", ["version"]).error === undefined;
if (hasK6 && !values.shim) {
  const flags = settings.flatMap(([name, value]) => ["-e", `${name}=${value}`]);
  const file = await bundleForK6(script);
  process.exitCode = await run("k6", ["run", "--no-usage-report", "--address", "", ...flags, file]);
} else {
  console.error(
    hasK6
      ? "a shim in Node runs the script instead of k6, because of --shim"
      : "SKIPPED: k6 is not on PATH; a shim in Node runs the script",
  );
  process.exitCode = await run(process.execPath, [await bundleForShim(script)]);
}
