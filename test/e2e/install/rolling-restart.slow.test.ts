// The manual's scripts loop over the nodes. Before each restart they run `kv member ok-to-stop NODE --wait`, which
// blocks until the cluster can do without that node.
import { PassThrough } from "node:stream";
import { expect, test } from "vitest";
import { KvClient } from "../../../src/client/client.ts";
import { documentedScripts } from "../../support/manual.ts";
import { startCluster } from "../../support/processes/cluster.ts";
import { KV_PATH, kv, Subprocess, waitFor } from "../../support/processes/real-kv.ts";
import { untilFinalised } from "../backup/until-final.ts";

/** Stand-ins for ssh and docker. To restart a node, they print its id and wait for a line on stdin. */
const SHELL_STUBS = `
kv() { '${KV_PATH}' "$@" </dev/null; }
ssh() { echo "restart $1"; read -r _; }
docker() {
  case "$1 $2" in
    "run "*) while [ "$1" != member ]; do shift; done; kv "$@" ;;
    "compose up") for service; do :; done; ssh "n\${service#kv}" ;;
  esac
}
`;

test.each(["With systemd", "With Docker Compose"])(
  "the restart script in the manual's section '%s' stops a node only when the other two serve requests",
  async (heading) => {
    await using cluster = await startCluster({ nodes: 3 });
    const env = { KV_ENDPOINTS: cluster.urls.join() };
    await kv(["bucket", "create", "locks", "--mode=strong"], { env });
    const [documented = ""] = documentedScripts("operate/upgrade.md", heading);
    const script = SHELL_STUBS + documented.replace("kv1:7080,kv2:7080,kv3:7080", env.KV_ENDPOINTS);
    const stdin = new PassThrough();
    const shell = new Subprocess(["-c", script], { command: "sh", env, stdin });

    const nodes = Object.values(cluster.nodes);
    for (const node of nodes) {
      await shell.waitForOutput(new RegExp(`restart ${node.id}`));
      await node.stop();
      for (const { url } of nodes.filter((other) => other !== node)) {
        for (const bucket of ["default", "locks"]) {
          const response = await fetch(`${url}/v1/kv/${bucket}/k`, { method: "PUT", body: "v" });
          expect(response.ok, await response.text()).toBe(true);
        }
      }
      // Lets the script move on to the next node while this one is still down.
      stdin.write("\n");
      // The node starts only once the loop has noticed that it is missing.
      if (node !== nodes.at(-1))
        await shell.waitForOutput(new RegExp(`waiting: ${node.id} sends no status`));
      node.start();
    }
    expect(await shell.ended).toMatchObject({ exitCode: 0 });

    // Stopping two of three members is never safe, so the script must exit before any restart.
    const unsafeScript = script.replace("--wait", "n1 n2 --wait");
    const { exitCode, stdout } = await kv(["-c", unsafeScript], { command: "sh", env });
    // Exit code 4: stopping would cause downtime.
    expect([exitCode, stdout.includes("restart")]).toEqual([4, false]);
  },
);

test("kv member ok-to-stop --wait waits for the removal of a dead member instead of failing", async () => {
  await using cluster = await startCluster({ nodes: 4 });
  const env = { KV_ENDPOINTS: cluster.node("n2").url };
  // A new cluster needs every member for its first configuration change after finalisation, so make one before n4 dies.
  await using client = new KvClient({ endpoints: [...cluster.urls] });
  await untilFinalised(cluster, client);
  expect(await kv(["bucket", "create", "b"], { env })).toMatchObject({ exitCode: 0 });
  await cluster.node("n4").kill();
  await waitFor("the removal to start", async () => {
    const { exitCode } = await kv(["member", "rm", "n4", "--dead", "--yes"], { env });
    return exitCode === 0 || undefined;
  });
  const checked = await kv(["member", "ok-to-stop", "n1", "--wait"], { env });
  expect(checked.exitCode, checked.stdout.toString()).toBe(0);
});
