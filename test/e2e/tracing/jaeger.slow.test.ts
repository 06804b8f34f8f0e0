import { spawn } from "node:child_process";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { join } from "node:path";
import process from "node:process";
import { describe, expect, test } from "vitest";
import { needsFsyncFaults, slowFsync } from "../../jepsen-like/nemesis/fsync.ts";
import { openBrowser } from "../../support/browser.ts";
import { needsConda } from "../../support/conda-tools.ts";
import { needs } from "../../support/needs.ts";
import { startCluster } from "../../support/processes/cluster.ts";
import { freePorts } from "../../support/processes/free-ports.ts";
import { waitFor } from "../../support/processes/real-kv.ts";
import { PROJECT } from "../../support/project.ts";

/** The screenshot in docs/operate/tracing.md. `npm run pictures` regenerates it. */
const PICTURE = "docs/images/trace.png";
const UPDATES_PICTURE = process.env["RENEW_PICTURES"] === "true";
const FSYNC_DELAY_MS = 40;
const WARM_UP_WRITES = 30;

/** Jaeger listens on all interfaces unless each of these is set. */
const LISTENERS = [
  "query.http-server.host-port",
  "collector.zipkin.host-port",
  "admin.http.host-port",
  "collector.grpc-server.host-port",
  "collector.http-server.host-port",
  "http-server.host-port",
  "query.grpc-server.host-port",
];
/** The same for its UDP listeners, whose ports the test does not need to know. */
const UDP_FLAGS = ["jaeger-binary", "jaeger-compact", "zipkin-compact"].map(
  (protocol) => `--processor.${protocol}.server-host-port=127.0.0.1:0`,
);

interface JaegerTrace {
  readonly spans: readonly { operationName: string; duration: number; processID: string }[];
  readonly processes: Readonly<Record<string, { serviceName: string }>>;
}

/** Jaeger 1.31, because conda-forge and Debian have no newer one. It lacks OTLP, so the nodes send Zipkin's format. */
async function openJaeger(): Promise<AsyncDisposable & { ui: string; zipkin: string }> {
  const addresses = (await freePorts(LISTENERS.length)).map((port) => `127.0.0.1:${port}`);
  const flags = LISTENERS.map((flag, i) => `--${flag}=${addresses[i]}`);
  // Otherwise Jaeger traces its own queries, and sends them to a default port.
  const env = { ...process.env, JAEGER_DISABLED: "true" };
  const child = spawn("jaeger-all-in-one", [...flags, ...UDP_FLAGS], { stdio: "ignore", env });
  const ended = once(child, "exit");
  const [ui, zipkin] = [`http://${addresses[0]}`, `http://${addresses[1]}/api/v2/spans`];
  return {
    ui,
    zipkin,
    async [Symbol.asyncDispose]() {
      child.kill("SIGKILL");
      await ended;
    },
  };
}

describe.skipIf(!needsConda("jaeger") || !needsFsyncFaults() || !needs("chromium"))(
  "Jaeger",
  () => {
    test("shows a PUT as one trace across three nodes, including the slow node's fsync", async () => {
      await using jaeger = await openJaeger();
      await waitFor("Jaeger", () => fetch(jaeger.ui).catch(() => undefined));
      await using cluster = await startCluster({
        nodes: 3,
        wrap: (id) => (id === "n3" ? slowFsync({ delayMs: FSYNC_DELAY_MS }) : []),
        nodeEnv: (id) => ({
          OTEL_EXPORTER_ZIPKIN_ENDPOINT: jaeger.zipkin,
          OTEL_SERVICE_NAME: `quorate-${id}`,
          OTEL_BSP_SCHEDULE_DELAY: "500",
        }),
      });
      const requestId = randomBytes(8).toString("hex");
      // Only the last write carries the request id that the test searches for.
      for (let left = WARM_UP_WRITES; left >= 0; left--) {
        const headers = left === 0 ? { "kv-request-id": requestId } : {};
        const init = { method: "PUT", body: "v", headers };
        expect((await fetch(`${cluster.urls[0]}/v1/kv/default/k?w=3`, init)).status).toBe(204);
      }
      const tags = JSON.stringify({ "quorate.request_id": requestId });
      const search = new URLSearchParams({ service: "quorate-n1", tags });
      const { traceID, spans, processes } = await waitFor("the complete trace", async () => {
        const response = await fetch(`${jaeger.ui}/api/traces?${search.toString()}`);
        const { data } = (await response.json()) as { data: (JaegerTrace & { traceID: string })[] };
        return data.find(
          // n1 coordinates, so n2 and n3 each add a "serve write" span.
          (one) => one.spans.filter((span) => span.operationName === "serve write").length === 2,
        );
      });
      const slow = spans.find(
        ({ operationName, processID }) =>
          operationName === "fsync" && processes[processID]?.serviceName === "quorate-n3",
      );
      // Jaeger reports microseconds.
      expect(slow?.duration).toBeGreaterThanOrEqual(FSYNC_DELAY_MS * 1_000);

      const browser = await openBrowser();
      try {
        const page = await browser.newPage({ viewport: { width: 1560, height: 810 } });
        // Jaeger's page loads its icon font from the internet. Block those requests.
        await page.route(
          (url) => url.origin !== jaeger.ui,
          (route) => route.abort(),
        );
        await page.goto(`${jaeger.ui}/trace/${traceID}`);
        await page.getByText("write on n3").first().waitFor();
        await page.addStyleTag({ content: ".anticon { visibility: hidden }" });
        if (UPDATES_PICTURE)
          await page.screenshot({ path: join(PROJECT, PICTURE), animations: "disabled" });
      } finally {
        await browser.close();
      }
    });
  },
);
