// Parsing of the standard OTEL_ environment variables.
import { expect, test } from "vitest";
import { tracingSettings } from "../../../../../src/node/io/tracing/settings.ts";
import { OtelVariables } from "../../../../../src/node/io/tracing/variables.ts";
import { RecordingTelemetry } from "../../../../../src/simulation/adapters/recording-telemetry.ts";

const ON = { OTEL_EXPORTER_OTLP_ENDPOINT: "http://collector:4318/" };
const BY_RATIO = { ...ON, OTEL_TRACES_SAMPLER: "traceidratio" };
/** A timeout of 0 means none, which becomes the longest delay that a timer supports. */
const NO_TIMEOUT = { exportTimeoutMs: 2 ** 31 - 1 };

function read(env: Record<string, string | undefined>): { settings: unknown; warnings: unknown[] } {
  const { log, lines } = new RecordingTelemetry();
  const settings = tracingSettings(new OtelVariables(env, log));
  return { settings, warnings: lines.map(({ fields }) => fields["detail"]) };
}

test.each([
  {},
  { OTEL_EXPORTER_OTLP_ENDPOINT: "", OTEL_SERVICE_NAME: "kv" },
  { OTEL_EXPORTER_OTLP_PROTOCOL: "grpc" },
  { ...ON, OTEL_TRACES_EXPORTER: "none" },
  { ...ON, OTEL_SDK_DISABLED: "TRUE", OTEL_EXPORTER_OTLP_PROTOCOL: "grpc" },
])("tracing is off with %j", (env) => {
  expect(read(env)).toEqual({ settings: undefined, warnings: [] });
});

test.each([
  [ON, { exporter: "http/protobuf", url: "http://collector:4318/v1/traces", ratio: 1 }],
  [{ ...ON, OTEL_EXPORTER_OTLP_TRACES_ENDPOINT: "https://c/t" }, { url: "https://c/t" }],
  [
    { ...ON, OTEL_EXPORTER_OTLP_PROTOCOL: "grpc", OTEL_EXPORTER_OTLP_TRACES_PROTOCOL: "http/json" },
    { exporter: "http/json" },
  ],
  [{ ...ON, OTEL_TRACES_EXPORTER: "zipkin" }, { url: "http://localhost:9411/api/v2/spans" }],
  [
    { ...BY_RATIO, OTEL_TRACES_SAMPLER_ARG: "0.01" },
    { isParentBased: false, ratio: 0.01 },
  ],
  [
    { ...ON, OTEL_TRACES_SAMPLER: "parentbased_always_off" },
    { isParentBased: true, ratio: 0 },
  ],
  [
    { ...ON, OTEL_BSP_MAX_QUEUE_SIZE: "100" },
    { spanQueueMax: 100, batchSpansMax: 100 },
  ],
  [{ ...ON, OTEL_EXPORTER_OTLP_TIMEOUT: "0" }, NO_TIMEOUT],
  [{ OTEL_TRACES_EXPORTER: "Zipkin", OTEL_EXPORTER_ZIPKIN_TIMEOUT: "0" }, NO_TIMEOUT],
  [{ ...ON, OTEL_BSP_SCHEDULE_DELAY: "0" }, { batchDelayMs: 0 }],
  [{ OTEL_EXPORTER_OTLP_ENDPOINT: "http://c/a?b=1" }, { url: "http://c/a/v1/traces?b=1" }],
  [
    { OTEL_EXPORTER_OTLP_ENDPOINT: "c:4317", OTEL_EXPORTER_OTLP_TRACES_ENDPOINT: "http://c/t" },
    { url: "http://c/t" },
  ],
])("the environment %j produces the tracing settings %j", (env, settings) => {
  expect(read(env)).toMatchObject({ settings, warnings: [] });
});

test.each([
  ["OTEL_SDK_DISABLED", "0", ON],
  ["OTEL_SDK_DISABLED", "1", ON],
  ["OTEL_TRACES_EXPORTER", "jaeger", ON],
  ["OTEL_TRACES_EXPORTER", "console", {}],
  ["OTEL_EXPORTER_OTLP_PROTOCOL", "http", ON],
  ["OTEL_EXPORTER_OTLP_COMPRESSION", "zstd", ON],
  ["OTEL_EXPORTER_OTLP_TIMEOUT", "10s", ON],
  ["OTEL_EXPORTER_OTLP_TRACES_TIMEOUT", "-1", { ...ON, OTEL_EXPORTER_OTLP_TIMEOUT: "5" }],
  ["OTEL_TRACES_SAMPLER", "xray", ON],
  ["OTEL_TRACES_SAMPLER_ARG", "0.01", ON],
  ["OTEL_TRACES_SAMPLER_ARG", "1%", BY_RATIO],
  ["OTEL_TRACES_SAMPLER_ARG", "5", BY_RATIO],
  ["OTEL_BSP_MAX_QUEUE_SIZE", "0", ON],
  ["OTEL_BSP_MAX_EXPORT_BATCH_SIZE", "1.5", ON],
  ["OTEL_BSP_SCHEDULE_DELAY", "2147483648", ON],
])("the unusable setting %s=%s is ignored with a warning", (name, value, env) => {
  expect(read({ ...env, [name]: value })).toEqual({
    settings: read(env).settings,
    warnings: [expect.stringContaining(name)],
  });
});

test("if OTEL_TRACES_EXPORTER lists several exporters, the first supported one is used", () => {
  expect(read({ OTEL_TRACES_EXPORTER: "console, zipkin,otlp" })).toMatchObject({
    settings: { exporter: "zipkin" },
    warnings: [expect.stringContaining("only zipkin is used")],
  });
});

test.each([
  ["OTEL_EXPORTER_OTLP_PROTOCOL", "grpc"],
  ["OTEL_EXPORTER_OTLP_ENDPOINT", "collector:4318"],
  ["OTEL_EXPORTER_OTLP_ENDPOINT", "http://user:password@collector"],
])("%s=%s is rejected with an error that names the variable", (name, value) => {
  expect(() => read({ ...ON, [name]: value })).toThrow(name);
});
