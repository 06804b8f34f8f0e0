// Writes docs/errors.md, docs/options.md, docs/kv.md and docs/reference/metrics.md from the built code,
// and the proxy configurations for the three nodes of docker-compose.yml.
// With --check it writes nothing and exits 1 when a page is stale.
import { execFileSync } from "node:child_process";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";
import { renderErrors, renderKv, renderMetrics, renderOptions } from "./docs/render.mjs";
import { root } from "./root.mjs";

const [core, cli, ports] = ["core", "cli", "ports"].map((folder) =>
  join(root, "dist", "src", folder),
);
if (!existsSync(core)) {
  console.error("dist/ is missing: run `npm run build` first");
  process.exit(1);
}
const { ERRORS } = await import(join(core, "errors.js"));
const { ERROR_DOCS } = await import(join(core, "error-docs.js"));
const { byteSizeText } = await import(join(core, "config", "byte-size.js"));
const { addressText } = await import(join(core, "address.js"));
const { OPTIONS, OPTION_NAMES, flagOf, variableOf } = await import(
  join(core, "config", "config.js")
);
const { OPTION_DOCS } = await import(join(core, "config", "option-docs.js"));
const { EXIT, EXIT_DOC } = await import(join(cli, "exit-code.js"));
const { SETTINGS } = await import(join(cli, "settings", "table.js"));
const { buildProgram } = await import(join(cli, "program.js"));
const { METRICS } = await import(join(ports, "metrics.js"));
// The program is only described. Its commands never run.
const program = buildProgram(process, () => () => Promise.resolve());

// 127.0.0.11 is the DNS server inside every Docker network.
const COMPOSE_NODES = ["-e", "kv1:7080,kv2:7080,kv3:7080", "--resolver", "127.0.0.11"];
const proxyConfig = (proxy, ...flags) =>
  execFileSync(
    join(root, "kv"),
    ["proxy-config", proxy, "--profile", "none", ...COMPOSE_NODES, ...flags],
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
