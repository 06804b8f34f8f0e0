import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { Command } from "commander";
import { describe, expect, test } from "vitest";
import {
  addOptionTable,
  parseConfigFile,
  parseServeOptions,
} from "../../../src/cli/serve-options.ts";
import {
  OPTIONS,
  OPTION_NAMES,
  flagOf,
  variableOf,
  type OptionName,
} from "../../../src/core/config/config.ts";
import { OPTION_DOCS } from "../../../src/core/config/option-docs.ts";
import { kv } from "../../support/processes/shell.ts";
import { temporaryFolder } from "../../support/temporary-folder.ts";

const REQUIRED = { id: "n1", peers: "n1=127.0.0.1:7180", data: "d" };
/** Hidden options. Earlier releases documented them, so they may still be in use. */
const INTERNAL: readonly OptionName[] = [
  "backgroundRepairsMax",
  "commitQueueMax",
  "commitBatchBytesMax",
  "readQueueMax",
  "diskPollMs",
  "peerInFlightMax",
  "heartbeatEveryMs",
  "restAfterMs",
  "peerSuspectAfterMinMs",
  "peerSuspectAfterMaxMs",
  "peerSuspectInFlightMax",
  "peerReconnectDelayMs",
];

test.for(OPTION_NAMES.filter((name) => !INTERNAL.includes(name)))(
  "kv serve --help documents %s",
  async (name) => {
    const { stdout } = await kv(["serve", "--help"]);
    const help = stdout.toString().replace(/\s+/g, " ");
    expect(help).toContain(`${flagOf(name)} <${OPTIONS[name].placeholder}> ${OPTION_DOCS[name]} (`);
    expect(help).toContain(`${variableOf(name)})`);
  },
);

test.for(INTERNAL)(
  "the kv serve option %s is hidden from the help, but works as a flag, an environment variable and in --config",
  (name) => {
    const command = new Command();
    addOptionTable(command);
    expect(command.helpInformation()).not.toContain(flagOf(name));
    const value = Number(OPTIONS[name].default) + 1;
    command.parse([flagOf(name), String(value)], { from: "user" });
    const common = { flags: new Map(), env: {}, file: new Map(Object.entries(REQUIRED)) };
    for (const entries of [
      { flags: new Map(Object.entries(command.opts())) },
      { env: { [variableOf(name)]: String(value) } },
      { file: new Map(Object.entries({ ...REQUIRED, [name]: String(value) })) },
    ]) {
      expect(parseServeOptions({ ...common, ...entries })[name]).toBe(value);
    }
  },
);

test("kv serve --help shows defaults as they would be typed", async () => {
  const { stdout } = await kv(["serve", "--help"]);
  const help = stdout.toString().replace(/\s+/g, " ");
  expect(help).toContain("(default 127.0.0.1:7080; KV_LISTEN)");
  expect(help).toContain("(default 2000; KV_REQUEST_TIMEOUT_MS)");
  expect(help).toContain("only supplies their addresses (KV_PEERS)");
});

test("every flag of kv serve requires a value", () => {
  const command = new Command().exitOverride().configureOutput({ writeErr: () => undefined });
  addOptionTable(command);
  for (const name of OPTION_NAMES) {
    expect(() => command.parse([flagOf(name)], { from: "user" })).toThrow("argument missing");
    command.parse([flagOf(name), "value"], { from: "user" });
    expect(command.opts()[name]).toBe("value");
  }
});

describe("option precedence", () => {
  const file = new Map(Object.entries({ ...REQUIRED, logLevel: "debug", operationsMax: "1" }));

  test("flags override environment variables, which override the config file, which overrides defaults", () => {
    const config = parseServeOptions({
      flags: new Map([["logLevel", "error"]]),
      env: { KV_LOG_LEVEL: "warn", KV_OPERATIONS_MAX: "2" },
      file,
    });
    expect(config).toMatchObject({ id: "n1", logLevel: "error", operationsMax: 2 });
    expect(config.requestTimeoutMs).toBe(OPTIONS.requestTimeoutMs.default);
  });

  test("unknown KV_ variables are ignored, such as KV_PORT from a Kubernetes service named kv", () => {
    const env = { KV_PORT: "tcp://10.0.0.1:80", KV_ENDPOINTS: "x" };
    expect(parseServeOptions({ flags: new Map(), env, file }).id).toBe("n1");
  });
});

describe("kv serve --config", () => {
  test("accepts strings, numbers and booleans, and explains why anything else is invalid", () => {
    expect(parseConfigFile('\uFEFF{"id":"n1","operationsMax":5,"salvage":true}', "f")).toEqual(
      new Map([
        ["id", "n1"],
        ["operationsMax", "5"],
        ["salvage", "true"],
      ]),
    );
    expect(() => parseConfigFile('{"peers":[]}', "f")).toThrow("'peers' in f must be");
    expect(() => parseConfigFile("[]", "f")).toThrow("f is not a single JSON object");
    expect(() => parseConfigFile("{", "f")).toThrow("f is not JSON");
    for (const rest of ["", `, "id": "n1", "data": "/var/lib/quorate"`]) {
      // The error must not quote the secret beyond its first character.
      const unquoted = `{"secret": hunter2${rest}}`;
      expect(() => parseConfigFile(unquoted, "f")).toThrow(/f is not JSON: \w+: [^,]*'h'$/);
    }
  });

  test.for([
    [{ ...REQUIRED, colour: "red" }, "there is no option 'colour'"],
    [{ ...REQUIRED, operationsMax: 0 }, "'operationsMax' in the file: '0' is not an integer"],
    [{ id: "n1" }, "--peers (or KV_PEERS) is required"],
  ] as const)(
    "exits with 2 and names the problem if the file contains %j",
    async ([content, message]) => {
      const folder = temporaryFolder();
      const path = join(folder, "config.json");
      await writeFile(path, JSON.stringify(content));
      for (const result of [
        await kv(["serve", "--config", path]),
        await kv(["serve"], { env: { KV_CONFIG: path } }),
      ]) {
        expect(result.exitCode).toBe(2);
        expect(result.stderr).toContain(message);
      }
    },
  );

  test("exits with 2 and names the file if it is missing", async () => {
    const result = await kv(["serve", "--config", "/no/such.json"]);
    expect(result.exitCode).toBe(2);
    expect(result.stderr).toContain("cannot read '/no/such.json'");
  });
});
