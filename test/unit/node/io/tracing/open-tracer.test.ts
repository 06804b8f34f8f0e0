import { readFileSync } from "node:fs";
import type { ServerOptions } from "node:https";
import { gunzipSync } from "node:zlib";
import { afterEach, expect, test, vi } from "vitest";
import { openTracer } from "../../../../../src/node/io/tracing/open-tracer.ts";
import { RecordingTelemetry } from "../../../../../src/simulation/adapters/recording-telemetry.ts";
import { openCollector, type Collector } from "../../../../support/collector.ts";
import { CertificateAuthority } from "../../../../support/processes/certificate-authority.ts";
import { temporaryFolder } from "../../../../support/temporary-folder.ts";

const SECRET = "hunter2";
const HEADERS = "OTEL_EXPORTER_OTLP_HEADERS";

afterEach(() => vi.unstubAllEnvs());

/** Exports one span, if tracing is on. `problems` are the warnings and errors in the log. */
async function traceWith(
  env: Record<string, string>,
  tracestate?: string,
  tls?: ServerOptions,
): Promise<{ collector: Collector; problems: readonly string[] }> {
  await using collector = await openCollector("responds", tls);
  vi.stubEnv("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT", collector.url);
  vi.stubEnv("OTEL_EXPORTER_OTLP_PROTOCOL", "http/json");
  for (const [name, value] of Object.entries(env)) vi.stubEnv(name, value);
  const telemetry = new RecordingTelemetry();
  const tracer = await openTracer({ id: "n1", clusterId: "test" }, telemetry);
  const problems = telemetry.lines
    .filter(({ level }) => level !== "info")
    .map(({ level, fields }) => `${level}: ${String(fields["detail"] ?? fields["err"])}`);
  if (tracer === undefined) return { collector, problems };
  tracer
    .serve("request", { traceId: "a".repeat(32), spanId: "b".repeat(16), state: tracestate })
    .end();
  await tracer.close();
  await expect.poll(() => collector.exports, { timeout: 20_000 }).toHaveLength(1);
  return { collector, problems };
}

test("valid OTEL_ environment variables take effect without a warning", async () => {
  const { collector, problems } = await traceWith({
    [HEADERS]: "authorization=Basic%20YQ==, tenant=a,",
    OTEL_EXPORTER_OTLP_TIMEOUT: "0",
    OTEL_EXPORTER_OTLP_COMPRESSION: "GZIP",
    OTEL_RESOURCE_ATTRIBUTES: "my%20team=a%2Cb, empty=,",
  });
  expect(problems).toEqual([]);
  const [sent] = collector.exports;
  expect(sent?.headers).toMatchObject({ authorization: "Basic YQ==", tenant: "a" });
  expect(String(gunzipSync(sent?.body ?? ""))).toContain('"a,b"');
});

test.each([
  [HEADERS, `a=b,api-key: ${SECRET}`, /^warn: entry 2 of/],
  [HEADERS, `cookie=a;${SECRET}`, /^warn: .*%3B/],
  [HEADERS, `Authorization: Basic ${SECRET}==`, /^error: .*entry 1 of/],
  [HEADERS, `api-key=${SECRET}%0A`, /^error: .*entry 1 of/],
  ["OTEL_EXPORTER_OTLP_TRACES_HEADERS", `api-key=${SECRET}%`, /^warn: .*percent-encoded/],
  ["OTEL_EXPORTER_OTLP_CERTIFICATE", "missing.pem", /^warn: .*ENOENT/],
  ["OTEL_EXPORTER_OTLP_CLIENT_CERTIFICATE", "package.json", /^warn: .*PEM/],
  ["OTEL_EXPORTER_OTLP_TRACES_CLIENT_KEY", SECRET, /^warn: .*ENOENT/],
  ["OTEL_RESOURCE_ATTRIBUTES", "team=a,staging", /^warn: .*key=value/],
])(
  "the invalid setting %s=%s is logged by name, without its value",
  async (name, value, problem) => {
    const { collector, problems } = await traceWith({ [name]: value });
    expect(problems).toEqual([expect.stringMatching(problem)]);
    expect(problems[0]).toContain(name);
    expect(problems[0]).not.toContain(SECRET);
    // Tracing stays on after a warning, but not after an error.
    expect(collector.exports).toHaveLength(problems[0]?.startsWith("warn") === true ? 1 : 0);
  },
);

test.each([
  ["valid", "b=1, a=2", "b=1,a=2"],
  ["sent twice", "a=1, a=1", "a=1"],
  ["repeating a key", "a=1,, b=2,a=3", "a=1,b=2"],
  ["partly invalid", "A=1,b=é,c=3", "c=3"],
  ["invalid", "nonsense", undefined],
  ["too long", `a=${"x".repeat(256)},b=${"x".repeat(256)}`, `a=${"x".repeat(256)}`],
])(
  "if the tracestate header is %s, the exported span has only its usable entries",
  async (_, tracestate, exported) => {
    const { collector } = await traceWith({}, tracestate);
    expect(collector.spans().map(({ traceState }) => traceState)).toEqual([exported]);
  },
);

test.each([HEADERS, "OTEL_EXPORTER_OTLP_TRACES_HEADERS"])(
  "a malformed header in %s is dropped, and the others are sent",
  async (name) => {
    const { collector } = await traceWith({ [name]: "cookie=a=1;b=2,tenant=a%3Bb" });
    expect(collector.exports[0]?.headers).not.toHaveProperty("cookie");
    expect(collector.exports[0]?.headers).toHaveProperty("tenant", "a;b");
  },
);

test("a certificate that is not PEM counts as unset, and so does its fallback", async () => {
  const names = ["OTEL_EXPORTER_OTLP_TRACES_CERTIFICATE", "OTEL_EXPORTER_OTLP_CERTIFICATE"];
  const { problems } = await traceWith(
    Object.fromEntries(names.map((name) => [name, "package.json"])),
  );
  expect(problems).toEqual(names.map((name) => expect.stringContaining(name)));
});

test.for(["http", "https"])(
  "spans go directly to an %s collector, not to a proxy",
  async (scheme) => {
    await using proxy = await openCollector();
    const env = { HTTP_PROXY: proxy.url, HTTPS_PROXY: proxy.url, NO_PROXY: "", no_proxy: "" };
    const authority = CertificateAuthority.create(temporaryFolder(), "ca");
    const { cert, key } = authority.issue("IP:127.0.0.1");
    const files = {
      OTEL_EXPORTER_OTLP_CERTIFICATE: authority.ca,
      OTEL_EXPORTER_OTLP_TRACES_CLIENT_CERTIFICATE: cert,
      OTEL_EXPORTER_OTLP_CLIENT_KEY: key,
    };
    const tls = {
      ca: readFileSync(authority.ca),
      cert: readFileSync(cert),
      key: readFileSync(key),
    };
    const { collector } = await traceWith(
      { ...env, ...files },
      undefined,
      scheme === "https" ? { ...tls, requestCert: true } : undefined,
    );
    expect([collector.exports.length, proxy.exports.length]).toEqual([1, 0]);
  },
);
