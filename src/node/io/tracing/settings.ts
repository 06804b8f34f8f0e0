import { KvError } from "../../../core/errors.ts";
import { otlpNames, type OtelVariables } from "./variables.ts";

export interface TracingSettings {
  readonly exporter: "http/protobuf" | "http/json" | "zipkin";
  readonly url: string;
  readonly exportTimeoutMs: number;
  readonly compression: "gzip" | "none";
  /** The contents of the PEM files for an OTLP collector. */
  readonly tls?: Readonly<Record<"ca" | "cert" | "key", string | undefined>> | undefined;
  /** A request with a `traceparent` is sampled if and only if its caller sampled it. */
  readonly isParentBased: boolean;
  /** The fraction of the other requests that is sampled. */
  readonly ratio: number;
  readonly spanQueueMax: number;
  readonly batchSpansMax: number;
  readonly batchDelayMs: number;
}

const SAMPLERS = [
  "parentbased_always_on",
  "parentbased_always_off",
  "parentbased_traceidratio",
  "always_on",
  "always_off",
  "traceidratio",
] as const;
const EXPORTERS = ["otlp", "zipkin", "none"] as const;

/**
 * Reads the standard `OTEL_*` variables, with the defaults of the OpenTelemetry specification.
 *
 * @returns undefined if tracing is off
 * @throws KvError `option-invalid` if the spans could not reach the intended collector
 */
export function tracingSettings(variables: OtelVariables): TracingSettings | undefined {
  if (variables.choice("OTEL_SDK_DISABLED", ["true", "false"]) === "true") return undefined;
  const exporter = namedExporter(variables) ?? impliedExporter(variables);
  if (exporter === "none") return undefined;
  const sampler = variables.choice("OTEL_TRACES_SAMPLER", SAMPLERS) ?? "parentbased_always_on";
  const spanQueueMax = variables.integer("OTEL_BSP_MAX_QUEUE_SIZE", 1) ?? 2_048;
  const batchSpansMax = variables.integer("OTEL_BSP_MAX_EXPORT_BATCH_SIZE", 1) ?? 512;
  return {
    ...(exporter === "otlp" ? otlp(variables) : zipkin(variables)),
    isParentBased: sampler.startsWith("parentbased_"),
    ratio: ratioOf(variables, sampler),
    spanQueueMax,
    batchSpansMax: Math.min(spanQueueMax, batchSpansMax),
    batchDelayMs: variables.integer("OTEL_BSP_SCHEDULE_DELAY", 0) ?? 5_000,
  };
}

type Exporter = (typeof EXPORTERS)[number];

/** The variable may be a list, but a node has only one exporter. */
function namedExporter(variables: OtelVariables): Exporter | undefined {
  const name = "OTEL_TRACES_EXPORTER";
  const listed = variables.text(name)?.toLowerCase().split(",") ?? [];
  const [first] = listed.flatMap((raw) => EXPORTERS.filter((one) => one === raw.trim()));
  // A single name, or no known one: `choice` parses it, and warns if it is invalid.
  if (first === undefined || listed.length === 1) return variables.choice(name, EXPORTERS);
  variables.warn(`${name} lists several exporters; only ${first} is used`);
  return first;
}

function impliedExporter(variables: OtelVariables): Exporter {
  if (otlpValue("ENDPOINT", (name) => variables.text(name)) !== undefined) return "otlp";
  return variables.text("OTEL_EXPORTER_ZIPKIN_ENDPOINT") === undefined ? "none" : "zipkin";
}

type Destination = Pick<TracingSettings, "exporter" | "url" | "exportTimeoutMs" | "compression">;

function otlp(variables: OtelVariables): Destination {
  return {
    exporter: otlpValue("PROTOCOL", (name) => protocolOf(variables, name)) ?? "http/protobuf",
    url:
      variables.url("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT") ??
      tracesUrl(variables.url("OTEL_EXPORTER_OTLP_ENDPOINT") ?? "http://localhost:4318"),
    exportTimeoutMs: otlpValue("TIMEOUT", (name) => variables.timeoutMs(name)) ?? 10_000,
    compression:
      otlpValue("COMPRESSION", (name) => variables.choice(name, ["gzip", "none"])) ?? "none",
  };
}

/** Reads `OTEL_EXPORTER_OTLP_TRACES_<suffix>`, or else `OTEL_EXPORTER_OTLP_<suffix>`. */
function otlpValue<T>(suffix: string, read: (name: string) => T | undefined): T | undefined {
  const [specific, general] = otlpNames(suffix);
  return read(specific) ?? read(general);
}

function protocolOf(variables: OtelVariables, name: string): Destination["exporter"] | undefined {
  const protocols = ["http/protobuf", "http/json"] as const;
  if (variables.text(name)?.toLowerCase() !== "grpc") return variables.choice(name, protocols);
  // The endpoint is then a gRPC port, where the default protocol cannot work.
  const detail = `${name}=grpc is not supported; use one of ${protocols.join(", ")}`;
  throw new KvError("option-invalid", detail);
}

function tracesUrl(base: string): string {
  const url = new URL(base);
  url.pathname = `${url.pathname.replace(/\/$/, "")}/v1/traces`;
  return url.href;
}

function zipkin(variables: OtelVariables): Destination {
  return {
    exporter: "zipkin",
    url: variables.url("OTEL_EXPORTER_ZIPKIN_ENDPOINT") ?? "http://localhost:9411/api/v2/spans",
    exportTimeoutMs: variables.timeoutMs("OTEL_EXPORTER_ZIPKIN_TIMEOUT") ?? 10_000,
    compression: "none",
  };
}

function ratioOf(variables: OtelVariables, sampler: (typeof SAMPLERS)[number]): number {
  const name = "OTEL_TRACES_SAMPLER_ARG";
  if (sampler.endsWith("traceidratio")) return variables.fraction(name) ?? 1;
  if (variables.text(name) !== undefined) {
    variables.warn(
      `${name} does not apply to the sampler ${sampler}; set OTEL_TRACES_SAMPLER=parentbased_traceidratio`,
    );
  }
  return sampler.endsWith("always_on") ? 1 : 0;
}
