import { execFile } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { delimiter, join } from "node:path";
import { promisify } from "node:util";
import { Agent, setGlobalDispatcher } from "undici";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { KvClient } from "../../../src/client/client.ts";
import { documentedScripts } from "../../support/manual.ts";
import { needs } from "../../support/needs.ts";
import { startCluster, type Cluster } from "../../support/processes/cluster.ts";
import { run } from "../../support/processes/run.ts";
import { kv } from "../../support/processes/shell.ts";
import { temporaryFolder } from "../../support/temporary-folder.ts";
import { untilFinalised } from "../backup/until-final.ts";

/** The interpreter under test. CI runs this file with the oldest and the newest. */
const PYTHON = process.env["PYTHON"] ?? "python3";
const SOURCE = readFileSync(join(import.meta.dirname, "scenarios.py"), "utf8");
// One [docstring, function name] per test function of scenarios.py. A scenario that passes prints nothing.
const SCENARIOS = [...SOURCE.matchAll(/^def (test_\w+).*\n(?: +"""(.*)""")?/gm)].map(
  ([, name = "", title = name]) => [title, name] as const,
);

describe.skipIf(!needs(PYTHON))("the Python client", () => {
  let cluster: Cluster;

  beforeAll(async () => {
    cluster = await startCluster({ nodes: 3 });
    await using client = new KvClient({ endpoints: cluster.urls, timeoutMs: 30_000 });
    await untilFinalised(cluster, client);
    await client.admin.putBucket("app", { mode: "strong", changes: "on" });
    await client.admin.putBucket("carts", { mode: "siblings", changes: "on" });
  });

  afterAll(() => cluster.stop());

  test("the README example prints the output that the README shows", async () => {
    const page = readFileSync("examples/python/README.md", "utf8");
    const [, example = ""] = /```python\n(.*?)```/s.exec(page) ?? [];
    const expected = [...example.matchAll(/# → (.*)/g)].map(([, line]) => line);
    const program = example.replace(/\["http.*"\]/, JSON.stringify(cluster.urls));
    expect((await python(program, cluster)).trim().split("\n")).toEqual(expected);
  });

  test.each(SCENARIOS)("%s", async (_title, name) => {
    expect(await python(scenario(name), cluster)).toBe("");
  });

  // The last test of this cluster, because the node stays down.
  test("keeps counters exact, locks exclusive and the change feed complete when a node is killed", async () => {
    // The assertions are in scenarios.py; a failed one rejects this call. The scenario asks for n1 to be killed.
    await python(scenario("node_killed"), cluster);
    expect(cluster.node("n1").running).toBe(false);
  });
});

describe.skipIf(!needs(PYTHON) || !needs("openssl"))("the Python client over TLS", () => {
  const [CREATE = ""] = documentedScripts("operate/security.md", "Create certificates");
  const [REISSUE = ""] = documentedScripts("operate/security.md", "Add a key usage to the CA");

  test("sends its token to a node with the documented certificates, and rejects an untrusted one", async () => {
    const folder = temporaryFolder();
    await using node = await startSecured(folder, CREATE);
    const env = { CA: join(folder, "ca.pem"), TOKEN: readFileSync(join(folder, "token"), "utf8") };
    expect(await python(scenario("secured"), node, env)).toBe("");
  });

  test("accepts a CA without a key usage once it is re-issued as documented, with no change to the node", async () => {
    const folder = temporaryFolder();
    await using node = await startSecured(folder, CREATE.replace(/-addext keyUsage=\S+/, ""));
    expect(await python(scenario("untrusted_ca"), node, { CA: join(folder, "ca.pem") })).toBe("");
    run("sh", "-ec", `cd "$0"; ${REISSUE}`, folder);
    const env = {
      CA: join(folder, "ca-new.pem"),
      TOKEN: readFileSync(join(folder, "token"), "utf8"),
    };
    expect(await python(scenario("secured"), node, env)).toBe("");
  });
});

/** Starts a node with the certificates that `script` creates in `folder`, and writes a user's token there. */
async function startSecured(folder: string, script: string): Promise<Cluster> {
  run("sh", "-ec", `cd "$0"; ${script} issue node IP:127.0.0.1`, folder);
  const file = (name: string): string => join(folder, name);
  const users = file("users.json");
  const { stdout } = await kv([
    "user",
    "add",
    "app",
    "--role",
    "writer",
    "--all-buckets",
    "--users",
    users,
  ]);
  writeFileSync(file("token"), stdout);
  setGlobalDispatcher(new Agent({ connect: { ca: readFileSync(file("ca.pem")) } }));
  return startCluster({
    nodes: 1,
    nodeOptions: { users },
    nodeEnv: () => ({
      KV_TLS_CA: file("ca.pem"),
      KV_TLS_CERT: file("node.pem"),
      KV_TLS_KEY: file("node.key"),
    }),
  });
}

/** A program that runs one function of scenarios.py. It allows 60 s for a lock's release on a busy machine. */
function scenario(name: string): string {
  return `import quorate, scenarios; quorate._FAILOVER_TIME = 60; scenarios.${name}()`;
}

/** Runs a program, and kills n1 when it prints "kill". @returns its output, including warnings */
async function python(
  program: string,
  cluster: Cluster,
  env: NodeJS.ProcessEnv = {},
): Promise<string> {
  const running = promisify(execFile)(PYTHON, ["-B", "-W", "error", "-c", program], {
    env: {
      ...process.env,
      ...env,
      KV_ENDPOINTS: cluster.urls.join(),
      PYTHONPATH: ["examples/python", import.meta.dirname].join(delimiter),
    },
    timeout: 120_000,
  });
  running.child.stdout?.on("data", (text: string) => {
    if (!text.startsWith("kill")) return;
    void cluster
      .node("n1")
      .kill()
      .then(() => running.child.stdin?.end("\n"));
  });
  const { stdout, stderr } = await running;
  return stdout + stderr;
}
