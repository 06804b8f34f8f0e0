// Writes docs/errors.md, docs/options.md, docs/kv.md and docs/reference/metrics.md from the code,
// and the proxy configurations for the three nodes of docker-compose.yml.
// With --check it writes nothing and exits 1 when a page is stale.
import { execFileSync } from "node:child_process";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";
import { EXIT, EXIT_DOC } from "../src/cli/exit-code.ts";
import { buildProgram } from "../src/cli/program.ts";
import { SETTINGS } from "../src/cli/settings/table.ts";
import { addressText } from "../src/core/address.ts";
import { byteSizeText } from "../src/core/config/byte-size.ts";
import { OPTIONS, OPTION_NAMES, flagOf, variableOf } from "../src/core/config/config.ts";
import { OPTION_DOCS } from "../src/core/config/option-docs.ts";
import { ERROR_DOCS } from "../src/core/error-docs.ts";
import { ERRORS } from "../src/core/errors.ts";
import { METRICS } from "../src/ports/metrics.ts";
import { renderErrors, renderKv, renderMetrics, renderOptions } from "./docs/render.mjs";
import { root } from "./root.mjs";

// The program is only described. Its commands never run.
const program = await buildProgram(process, () => () => Promise.resolve());

// 127.0.0.11 is the DNS server inside every Docker network.
const COMPOSE_NODES = ["-e", "kv1:7080,kv2:7080,kv3:7080", "--resolver", "127.0.0.11"];
const proxyConfig = (proxy, ...flags) =>
  execFileSync(
    join(root, "kv"),
    [
      "proxy-config",
      proxy,
      "--profile",
      "none",
      ...COMPOSE_NODES,
      "--listen",
      "0.0.0.0:8080",
      ...flags,
    ],
    { encoding: "utf8" },
  );

const pages = [
  ["docs/errors.md", renderErrors(ERRORS, ERROR_DOCS)],
  [
    "docs/options.md",
    renderOptions(OPTIONS, OPTION_DOCS, { flagOf, variableOf, addressText, byteSizeText }),
  ],
  [
    "docs/kv.md",
    renderKv(program, {
      exit: EXIT,
      exitDoc: EXIT_DOC,
      settings: SETTINGS,
      nodeFlags: OPTION_NAMES.map(flagOf),
    }),
  ],
  ["docs/reference/metrics.md", renderMetrics(METRICS)],
  ["nginx.conf", proxyConfig("nginx", "--nginx-version", "1.28")],
  ["deploy/haproxy/haproxy.cfg", proxyConfig("haproxy")],
];
const check = process.argv.includes("--check");
for (const [file, text] of pages) {
  const path = join(root, file);
  if (existsSync(path) && readFileSync(path, "utf8") === text) continue;
  if (check) {
    console.error(`${file} is stale: run \`npm run docs\``);
    process.exitCode = 1;
  } else {
    writeFileSync(path, text);
    console.error(`wrote ${file}`);
  }
}
