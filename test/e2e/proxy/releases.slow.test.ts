import { execFileSync } from "node:child_process";
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { kvMain } from "../../support/build-of.ts";
import {
  PREVIOUS_COMMIT,
  previousRelease,
  needsPreviousReleases,
} from "../../support/previous-release/release.ts";
import { startProxy, type ProxyProgram } from "../../support/proxy/proxy.ts";
import { describeEachProxy } from "../../support/proxy/each-proxy.ts";
import { send } from "../../support/http/raw-http.ts";
import { startCluster, type Cluster } from "../../support/processes/cluster.ts";
import { PROJECT } from "../../support/project.ts";

const target = "/v1/kv/default/k";
const MiB = 1024 * 1024;

// The proxy with the previous release's configuration file, edited to use the test's node and listen address.
function withPreviousConfig(program: ProxyProgram, host: string): ProxyProgram {
  const text = execFileSync("git", ["show", `${PREVIOUS_COMMIT}:${program.conf}`], {
    cwd: PROJECT,
    encoding: "utf8",
  });
  return {
    ...program,
    generate: ({ listen }) =>
      text
        // An IP address needs no `resolve`, which nginx has only since 1.27.3.
        .replaceAll(/kv\d:7080( resolve\b)?/g, host)
        .replaceAll(/(0\.0\.0\.0)?:8080/g, listen),
  };
}

// Operators may upgrade the proxies before or after the nodes.
describe.skipIf(!needsPreviousReleases()).each([
  ["current", "current"],
  ["current", "previous"],
  ["previous", "current"],
])(
  "the %s release's proxy configuration with a node of the %s release",
  (configRelease, nodeRelease) => {
    let cluster: Cluster;
    beforeAll(async () => {
      // kvMain(undefined) is the current build.
      const main = nodeRelease === "previous" ? previousRelease().main : kvMain(undefined);
      cluster = await startCluster({ nodes: 1, main: () => main });
    });
    afterAll(() => cluster.stop());

    async function start(program: ProxyProgram): Promise<number> {
      const { host } = new URL(cluster.node("n1").url);
      const configured = configRelease === "previous" ? withPreviousConfig(program, host) : program;
      const proxy = await startProxy(configured, { upstreams: [host] });
      onTestFinished(() => proxy.stop());
      return proxy.port;
    }

    describeEachProxy("requests", (program) => {
      test("writes, batches and reads succeed", async () => {
        const port = await start(program);
        expect(await send({ port, method: "PUT", target, body: "1" })).toMatchObject({
          status: 204,
        });
        const body = JSON.stringify({ operations: [{ op: "put", key: "k", value: "2" }] });
        const batch = await send({ port, method: "POST", target: "/v1/batch", body });
        expect(JSON.parse(batch.body)).toMatchObject({ results: [{ status: 204 }] });
        expect(await send({ port, target })).toMatchObject({ status: 200, body: "2" });
      });

      test("an unsupported method, an oversized value and a malformed batch are rejected", async () => {
        const port = await start(program);
        const rejected = [
          [{ method: "OPTIONS" }, "method-not-allowed"],
          [{ method: "TRACE" }, "method-not-allowed"],
          [{ method: "PROPFIND", headers: { "Content-Length": 0 } }, "method-not-allowed"],
          [{ method: "POST", target: "/v1/changes/default" }, "method-not-allowed"],
          [{ method: "PUT", body: "v".repeat(MiB + 1) }, "value-too-large"],
          [{ method: "POST", target: "/v1/batch", body: "{" }, "request-invalid"],
        ] as const;
        for (const [request, code] of rejected) {
          const { body } = await send({ port, target, ...request });
          expect(JSON.parse(body), request.method).toMatchObject({ code, outcome: "not-applied" });
        }
      });
    });
  },
);
