import { performance as nodePerformance } from "node:perf_hooks";
import process from "node:process";
import { replacements, type Getter, type Replacement } from "./replacement.ts";
import type { Run } from "./run.ts";

const NS_PER_SECOND = 1_000_000_000n;

interface Span {
  readonly start?: string | number;
  readonly end?: string | number;
  readonly duration?: number;
}

export function virtualClocks(): Replacement[] {
  return [
    ...replacements(Date, { now: (run) => run.wallMs() }),
    {
      owner: globalThis,
      name: "Date",
      call: () => new Date().toString(),
      construct: (run, given) => (given.length === 0 ? [run.wallMs()] : given),
    },
    // Under fake timers these are two objects.
    ...[...new Set([performance, nodePerformance])].flatMap((owner) =>
      replacements(owner, { now: (run) => run.now() }),
    ),
    ...replacements(nodePerformance, {
      mark: (run, [name, options]: [string, { startTime?: number }?], original) =>
        original(name, { ...options, startTime: options?.startTime ?? run.now() }),
      measure(run, [name, from, endMark]: [string, (string | Span)?, string?], original) {
        const span: Span = typeof from === "string" ? { start: from } : { ...from };
        const hasEnd = (endMark ?? span.end) !== undefined || span.duration !== undefined;
        return hasEnd ? original(name, from, endMark) : original(name, { ...span, end: run.now() });
      },
    }),
    ...replacements(Intl.DateTimeFormat.prototype, {
      formatToParts: (run, [date = run.wallMs()]: [unknown?], original) => original(date),
    }),
    ...replacements(process.hrtime, { bigint: nanosecondsOf }),
    ...replacements(process, {
      uptime: (run) => run.now() / 1_000,
      hrtime(run, [[seconds, nanoseconds] = [0, 0]]: [[number, number]?]) {
        const since = nanosecondsOf(run) - BigInt(seconds) * NS_PER_SECOND - BigInt(nanoseconds);
        return [Number(since / NS_PER_SECOND), Number(since % NS_PER_SECOND)];
      },
    }),
    // Temporal is a build option of Node.js.
    ...(typeof Temporal === "undefined" ? [] : virtualTemporal()),
  ];
}

export function virtualClockGetters(): Getter[] {
  return [
    {
      owner: nodePerformance,
      name: "timeOrigin",
      read: (run) => run.wallMs() - Math.floor(run.now()),
    },
    {
      owner: Intl.DateTimeFormat.prototype,
      name: "format",
      read:
        (_, format: (date: unknown) => string) =>
        (date: unknown = Date.now()) =>
          format(date),
    },
  ];
}

function virtualTemporal(): Replacement[] {
  return replacements(Temporal.Now, {
    instant: (run) => Temporal.Instant.fromEpochMilliseconds(run.wallMs()),
    zonedDateTimeISO: zonedOf,
    plainDateTimeISO: (run, zone: [string?]) => zonedOf(run, zone).toPlainDateTime(),
    plainDateISO: (run, zone: [string?]) => zonedOf(run, zone).toPlainDate(),
    plainTimeISO: (run, zone: [string?]) => zonedOf(run, zone).toPlainTime(),
  });
}

function nanosecondsOf(run: Run): bigint {
  return BigInt(Math.round(run.now() * 1e6));
}

function zonedOf(run: Run, [zone = Temporal.Now.timeZoneId()]: [string?]): Temporal.ZonedDateTime {
  return Temporal.Instant.fromEpochMilliseconds(run.wallMs()).toZonedDateTimeISO(zone);
}
