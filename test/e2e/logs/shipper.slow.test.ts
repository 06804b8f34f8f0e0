// The log pipeline in deploy/logs: a real rsyslog ships Docker log files to a stand-in for Elasticsearch's bulk API.
import { execFile } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import { join } from "node:path";
import process from "node:process";
import { text } from "node:stream/consumers";
import { promisify } from "node:util";
import { describe, expect, onTestFinished, test } from "vitest";
import { eventually } from "../../support/eventually.ts";
import { HAPROXY, NGINX } from "../../support/proxy/proxy-programs.ts";
import { startProxy } from "../../support/proxy/proxy.ts";
import {
  BulkReceiver,
  INDEX_TEMPLATE,
  type LogDocument,
} from "../../support/logs/bulk-receiver.ts";
import { Shipper } from "../../support/logs/shipper.ts";
import { needs } from "../../support/needs.ts";
import { startCluster } from "../../support/processes/cluster.ts";
import { freePorts } from "../../support/processes/free-ports.ts";
import { PROJECT } from "../../support/project.ts";

const TRACE_ID = "4bf92f3577b34da6a3ce929d0e0e4736";
const KEY = "hunter2";

interface SavedObject {
  readonly id: string;
  readonly attributes: {
    readonly columns: readonly string[];
    readonly sort: readonly (readonly [field: string, order: string])[];
    readonly kibanaSavedObjectMeta: { readonly searchSourceJSON: string };
  };
}

function readDeployFile(name: string): string {
  return readFileSync(join(PROJECT, "deploy/logs", name), "utf8");
}

/**
 * Runs a saved search, whose query must be conditions joined by `or`. Each of its fields must be mapped, and each
 * column must have a value in some hit.
 */
function search(id: string, documents: readonly LogDocument[]): readonly LogDocument[] {
  const objects = readDeployFile("kibana.ndjson")
    .trim()
    .split("\n")
    .map((line) => JSON.parse(line) as SavedObject);
  const saved = objects.find((object) => object.id === id)?.attributes;
  if (saved === undefined) throw new Error(`there is no saved search ${id}`);
  const { query } = JSON.parse(saved.kibanaSavedObjectMeta.searchSourceJSON) as {
    query: { query: string };
  };
  const conditions = query.query.split(" or ").map((condition) => condition.split(/(:|>=)/));
  const hits = documents.filter((document) =>
    conditions.some(([field = "", operator, value]) => {
      if (operator === ">=") return Number(document[field]) >= Number(value);
      return value === "*" ? field in document : document[field] === value;
    }),
  );
  for (const [field = ""] of [
    ...conditions,
    ...saved.sort,
    ...saved.columns.map((name) => [name]),
  ]) {
    expect(Object.keys(INDEX_TEMPLATE.template.mappings.properties ?? {})).toContain(field);
    expect(hits.flatMap((hit) => Object.keys(hit))).toContain(field);
  }
  return hits;
}

/** The output of three nodes and both proxies, by container: first healthy, then with n3 paused, then without n2 and n3. */
async function generateLogs(): Promise<ReadonlyMap<string, string>> {
  await using cluster = await startCluster({ nodes: 3, nodeOptions: { logLevel: "debug" } });
  const [n1, n2, n3] = [cluster.node("n1"), cluster.node("n2"), cluster.node("n3")];
  const upstreams = [n1, n2, n3].map(({ url }) => new URL(url).host) as [string, string, string];
  const nginx = await startProxy(NGINX, {
    upstreams,
    edits: [
      ["stderr crit;", 1, "stderr error;"],
      ['server_name "', 1, '# "'],
    ],
  });
  onTestFinished(() => nginx.stop());
  const haproxy = await startProxy(HAPROXY, { upstreams });
  onTestFinished(() => haproxy.stop());
  const send = async (
    url: string,
    id: string,
    query = "",
    init: RequestInit = {},
  ): Promise<void> => {
    const headers = {
      "KV-Request-Id": id,
      traceparent: `00-${TRACE_ID}-00f067aa0ba902b7-01`,
      ...(init.headers as object),
    };
    await (await fetch(`${url}/v1/kv/default/${KEY}${query}`, { ...init, headers })).arrayBuffer();
  };

  const bucket = await fetch(`${n1.url}/v1/buckets/carts`, {
    method: "PUT",
    headers: { "content-type": "application/json" },
    body: "{}",
  });
  expect(bucket.ok).toBe(true);
  for (const { url } of [nginx, haproxy]) {
    await send(url, "healthy", "", { method: "PUT", body: "value" });
    await send(url, "untraced", "", { headers: { traceparent: 'not "valid"' } });
  }
  // The read is slow only if the pause has taken effect, and no replica refuses it at once.
  await eventually(async () => {
    await cluster.recoverNodes();
    n3.pause();
    await send(n1.url, "slow", "?r=3&timeout=1000");
    expect(n1.log()).toMatch(/"requestId":"slow".*"slowReplicas":\[[^\]]*"n3"/);
  });
  await n3.kill();
  // Each attempt fails for lack of a third replica, so the proxy tries both remaining nodes.
  await eventually(async () => {
    await send(haproxy.url, "retried", "?r=3");
    for (const node of [n1, n2]) expect(node.log()).toContain('"requestId":"retried"');
  });
  await Promise.all([n1.stop(), n2.stop()]);
  await send(nginx.url, "no-node");
  // Wait until each proxy has logged three requests.
  await Promise.all([nginx.accessLog(3), haproxy.accessLog(3)]);
  // Without the generated server name, nginx quotes the URL, so the shipper has a key to redact.
  await eventually(async () => expect(await nginx.output()).toContain(KEY));
  return new Map([
    ...[n1, n2, n3].map((node) => [node.id, node.log()] as const),
    ["nginx", await nginx.output()],
    ["haproxy", await haproxy.output()],
  ]);
}

function numberedLines(from: number, to: number): string {
  return Array.from({ length: to - from }, (_, index) => `{"msg":"line ${from + index}"}\n`).join(
    "",
  );
}

async function expectLines(receiver: BulkReceiver, count: number): Promise<void> {
  await expect
    .poll(() => new Set(receiver.documents.map(({ msg }) => msg)).size, { timeout: 120_000 })
    .toBe(count);
  expect(receiver.documents).toHaveLength(count);
  expect([...receiver.problems]).toEqual([]);
}

describe.skipIf(!["rsyslogd", "nginx", "haproxy"].every(needs))("the rsyslog log shipper", () => {
  test("ships every node and proxy log line, with the fields that Kibana's saved searches need", async () => {
    const logs = await generateLogs();
    const [port = 0] = await freePorts(1);
    await using receiver = new BulkReceiver();
    await receiver.listen(port);
    await using shipper = new Shipper(`http://127.0.0.1:${port}`);
    // append(container, output, Docker log tag) returns the number of lines. This foreign tag must not be shipped.
    shipper.append("stranger", "another project's line\n", "other");
    const count = [...logs].reduce((sum, [name, log]) => sum + shipper.append(name, log), 0);
    shipper.start();
    await eventually(() => expect(receiver.documents.length, shipper.output()).toBe(count));
    const { documents, problems } = receiver;
    expect([...problems]).toEqual([]);
    expect(JSON.stringify(documents)).not.toMatch(new RegExp(`${KEY}|another project`));
    expect(documents).toContainEqual(
      expect.objectContaining({
        container: "nginx",
        msg: expect.stringContaining("connect() failed"),
      }),
    );

    const requests = search("quorate-request", documents);
    const sources = (requestId: string, traceId: string | undefined): ReadonlySet<unknown> =>
      new Set(
        requests
          .filter((line) => line["requestId"] === requestId && line["traceId"] === traceId)
          .map(({ container }) => container),
      );
    expect(sources("retried", TRACE_ID)).toEqual(new Set(["haproxy", "n1", "n2"]));
    for (const proxy of ["nginx", "haproxy"]) {
      expect(sources("healthy", TRACE_ID)).toContain(proxy);
      expect(sources("untraced", undefined)).toContain(proxy);
    }

    const errors = search("quorate-errors", documents);
    expect(errors).toContainEqual(
      expect.objectContaining({ requestId: "retried", code: "read-unavailable" }),
    );
    expect(errors).toContainEqual(expect.objectContaining({ requestId: "no-node", status: "502" }));

    expect(search("quorate-slow", documents)).toContainEqual(
      expect.objectContaining({
        requestId: "slow",
        node: "n1",
        slowReplicas: expect.arrayContaining(["n3"]),
      }),
    );
  });

  test("keeps lines that are not JSON objects as text", async () => {
    const lines = [
      "FATAL ERROR: heap out of memory",
      '{"msg":"cut off',
      '{"level":"info"} and more',
      "[1]",
      "42",
      'é "\\ \u001B[31m',
      "x".repeat(16_000),
    ];
    const [port = 0] = await freePorts(1);
    await using receiver = new BulkReceiver();
    await receiver.listen(port);
    await using shipper = new Shipper(`http://127.0.0.1:${port}`);
    shipper.start();
    shipper.append("n1", `${lines.join("\n")}\n`);
    await eventually(() => expect(receiver.documents.map(({ msg }) => msg)).toEqual(lines));
    expect([...receiver.problems]).toEqual([]);
  });

  test("loses none of 14,000 lines when Docker rotates the log during an Elasticsearch outage", async () => {
    const [port = 0] = await freePorts(1);
    await using shipper = new Shipper(`http://127.0.0.1:${port}`);
    shipper.append("n1", numberedLines(0, 12_000)); // more than the queue holds in memory
    shipper.start();
    await eventually(() => expect(shipper.hasRead("n1")).toBe(true));
    shipper.rotate("n1");
    shipper.append("n1", numberedLines(12_000, 14_000));
    await using receiver = new BulkReceiver();
    await receiver.listen(port);
    await expectLines(receiver, 14_000);
  });

  test("loses at most the two batches in flight (1,000 lines) if it restarts during an Elasticsearch outage", async () => {
    const [port = 0] = await freePorts(1);
    await using shipper = new Shipper(`http://127.0.0.1:${port}`);
    shipper.append("n1", numberedLines(0, 3_000));
    shipper.start();
    await eventually(() => expect(shipper.hasRead("n1")).toBe(true));
    await shipper.stop();
    shipper.rotate("n1");
    await using receiver = new BulkReceiver();
    await receiver.listen(port);
    shipper.start();
    await eventually(() => expect(receiver.documents.length).toBeGreaterThanOrEqual(2_000));
  });

  test("delivers each line exactly once although Elasticsearch returns 429s and one response is lost", async () => {
    const [port = 0] = await freePorts(1);
    await using receiver = new BulkReceiver();
    // The first 150 documents get 429, and one bulk request is stored without a response.
    receiver.rejections = 150;
    receiver.lostResponses = 1;
    await receiver.listen(port);
    await using shipper = new Shipper(`http://127.0.0.1:${port}`);
    shipper.append("n1", numberedLines(0, 100));
    shipper.start();
    await expectLines(receiver, 100);
  });
});

describe.skipIf(!needs("curl"))("the setup script for Elasticsearch and Kibana", () => {
  // Runs setup.sh against a stub that plays both servers, and returns the body of each request by "METHOD path".
  async function setUp(importReport: object): Promise<ReadonlyMap<string, string>> {
    const requests = new Map<string, string>();
    const server = createServer((request, response) => {
      void text(request).then((body) => {
        requests.set(`${request.method} ${request.url}`, body);
        return response.end(JSON.stringify("kbn-xsrf" in request.headers ? importReport : {}));
      });
    });
    onTestFinished(() => void server.close());
    const [port = 0] = await freePorts(1);
    await once(server.listen(port, "127.0.0.1"), "listening");
    const url = `http://127.0.0.1:${port}`;
    const env = { PATH: process.env["PATH"], ELASTICSEARCH_URL: url, KIBANA_URL: url };
    await promisify(execFile)("sh", [join(PROJECT, "deploy/logs/setup.sh")], { env });
    return requests;
  }

  test("installs the retention policy, then the template that names it, then the saved searches", async () => {
    const policy = /"index.lifecycle.name": "(.+)"/.exec(
      readDeployFile("index-template.json"),
    )?.[1];
    expect([...(await setUp({ success: true }))]).toEqual([
      [`PUT /_ilm/policy/${policy}`, readDeployFile("lifecycle-policy.json")],
      ["PUT /_index_template/quorate-logs", readDeployFile("index-template.json")],
      [
        "POST /api/saved_objects/_import?overwrite=true",
        expect.stringContaining(readDeployFile("kibana.ndjson")),
      ],
    ]);
  });

  test("fails if Kibana reports a failed import", async () => {
    await expect(setUp({ success: false })).rejects.toThrow("Kibana did not import");
  });
});
