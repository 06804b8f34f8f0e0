import { shownState } from "../../core/mirror/shown-state.ts";
import type { MirrorStatus } from "../../core/mirror/status.ts";
import { METRICS, type MetricName } from "../../ports/metrics.ts";
import type { SystemTelemetry } from "./telemetry.ts";

/**
 * The gauges that each mirror has, labelled by its bucket. An unknown value has no series, because 0 would look
 * healthy.
 */
const GAUGES: readonly (readonly [MetricName, (mirror: MirrorStatus) => number | null])[] = [
  ["mirrorLag", ({ lagSeconds }) => lagSeconds],
  ["mirrorProblem", ({ problem }) => Number(problem !== null)],
  ["mirrorReceivedRecords", ({ receivedRecords }) => receivedRecords],
  ["mirrorRetainedBytes", ({ retainedBytes }) => retainedBytes],
  ["mirrorRetainedLimit", ({ retainedBytesMax }) => retainedBytesMax],
  ["mirrorClockOffset", ({ clockOffsetMs: ms }) => (ms === null ? null : ms / 1_000)],
  ["mirrorClockError", ({ clockOffsetErrorMs: ms }) => (ms === undefined ? null : ms / 1_000)],
];

export const MIRROR_METRIC_NAMES: readonly string[] = [
  METRICS.mirrorState.name,
  METRICS.mirrorCondition.name,
  ...GAUGES.map(([gauge]) => METRICS[gauge].name),
];

/** Replaces the mirror gauges, so that a removed mirror leaves no series. */
export function showMirrorMetrics(
  telemetry: Pick<SystemTelemetry, "replaceSeries">,
  mirrors: readonly MirrorStatus[],
): void {
  telemetry.replaceSeries(
    "mirrorState",
    mirrors.map(({ bucket, role, state }) => ({ labels: [bucket, role, state], value: 1 })),
  );
  telemetry.replaceSeries(
    "mirrorCondition",
    mirrors.map((mirror) => ({ labels: [mirror.bucket, shownState(mirror)], value: 1 })),
  );
  for (const [gauge, valueOf] of GAUGES) {
    const series = mirrors.flatMap((mirror) => {
      const value = valueOf(mirror);
      return value === null ? [] : [{ labels: [mirror.bucket], value }];
    });
    telemetry.replaceSeries(gauge, series);
  }
}
