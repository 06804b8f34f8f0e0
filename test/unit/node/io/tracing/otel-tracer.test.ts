import { expect, test } from "vitest";
import { assert } from "../../../../../src/core/assert.ts";
import { OtelTracer } from "../../../../../src/node/io/tracing/otel-tracer.ts";
import { tracingSettings } from "../../../../../src/node/io/tracing/settings.ts";
import { OtelVariables } from "../../../../../src/node/io/tracing/variables.ts";
import { RecordingTelemetry } from "../../../../../src/simulation/adapters/recording-telemetry.ts";

const REQUESTS = 20_000;

/** The fraction of requests that is sampled: without a header, with a sampled one, and with an unsampled one. */
function sampledFractions(sampler: string, ratio: string): readonly number[] {
  const env = {
    OTEL_EXPORTER_ZIPKIN_ENDPOINT: "http://collector.invalid",
    OTEL_TRACES_SAMPLER: sampler,
    OTEL_TRACES_SAMPLER_ARG: ratio,
  };
  const settings = tracingSettings(new OtelVariables(env, new RecordingTelemetry().log));
  assert(settings !== undefined, "tracing is on");
  const tracer = new OtelTracer(
    { ...settings, id: "n1", clusterId: "test" },
    new RecordingTelemetry(),
  );
  return [undefined, "01", "00"].map((flags) => {
    let sampled = 0;
    for (let i = 0; i < REQUESTS; i++) {
      // Spreads the ids evenly over the 32-bit range.
      const traceId = Math.floor((i / REQUESTS) * 2 ** 32)
        .toString(16)
        .padStart(32, "0");
      if (tracer.samples(flags && `00-${traceId}-b7ad6b7169203331-${flags}`)) sampled += 1;
    }
    return Math.round((sampled / REQUESTS) * 10) / 10;
  });
}

test.each([
  ["parentbased_always_on", "", [1, 1, 0]],
  ["parentbased_traceidratio", "0.2", [0.2, 1, 0]],
  ["traceidratio", "0.2", [0.2, 0.2, 0.2]],
  ["always_on", "", [1, 1, 1]],
  ["always_off", "", [0, 0, 0]],
])(
  "the trace sampler %s %s has the sampling rates %j for [no parent, sampled parent, unsampled parent]",
  (sampler, ratio, fractions) => {
    expect(sampledFractions(sampler, ratio)).toEqual(fractions);
  },
);
