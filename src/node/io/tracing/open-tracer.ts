import process from "node:process";
import { KvError } from "../../../core/errors.ts";
import type { Telemetry } from "../../../ports/telemetry.ts";
import type { OtelTracer } from "./otel-tracer.ts";
import { tracingSettings } from "./settings.ts";
import { OtelVariables } from "./variables.ts";

/** @returns undefined if tracing is off. The OpenTelemetry SDK is loaded only if an exporter is configured. */
export async function openTracer(
  { id, clusterId }: { readonly id: string; readonly clusterId: string },
  telemetry: Telemetry,
): Promise<OtelTracer | undefined> {
  const { log } = telemetry;
  const variables = new OtelVariables(process.env, log);
  try {
    const settings = tracingSettings(variables);
    if (settings === undefined) return undefined;
    const { checkSdkVariables, readTlsFiles } = await import("./sdk-variables.ts");
    checkSdkVariables(variables, settings);
    const tls = readTlsFiles(variables, settings);
    const { OtelTracer } = await import("./otel-tracer.ts");
    const { exporter, url, ratio, isParentBased } = settings;
    log.info({ exporter, collector: new URL(url).origin, ratio, isParentBased }, "tracing is on");
    return new OtelTracer({ ...settings, tls, id, clusterId }, telemetry);
  } catch (error) {
    // Platforms set these variables for every process, so a value that is meant for others must not stop a node.
    if (!(error instanceof KvError)) throw error;
    log.error({ err: error }, "tracing is off because an OTEL_* variable is not valid");
    return undefined;
  }
}
