import process from "node:process";

/** The monotonic clock that all processes of this machine share. */
export function machineMs(): number {
  return Number(process.hrtime.bigint()) / 1e6;
}

/** What a contender tells the driver. */
export type Report =
  | { readonly kind: "ready" }
  | {
      readonly kind: "holds";
      readonly token: number;
      readonly fromMs: number;
      readonly untilMs: number;
    }
  | {
      readonly kind: "ends";
      readonly token: number;
      readonly atMs: number;
      readonly isLost: boolean;
    };

/** The time for which one holder had the lock, by the rule of docs/build/locks.md. */
export interface Tenure {
  readonly token: number;
  /** When `lock` returned. */
  readonly fromMs: number;
  /** When it released the lock, or else the last deadline that it read, including its time to stop. */
  untilMs: number;
}

/** @returns one line for each holder that began before its predecessor had ended, or without a higher token */
export function violationsOf(tenures: readonly Tenure[]): readonly string[] {
  return successions(tenures).flatMap(([before, { token, fromMs }]) => [
    ...(token > before.token ? [] : [`token ${token} follows ${before.token}`]),
    ...(fromMs >= before.untilMs
      ? []
      : [`token ${token} overlaps ${before.token} by ${(before.untilMs - fromMs).toFixed(1)} ms`]),
  ]);
}

/** The times from the end of each tenure to the start of the next. */
export function gapsMs(tenures: readonly Omit<Tenure, "token">[]): readonly number[] {
  return successions(tenures).map(([before, after]) => after.fromMs - before.untilMs);
}

function successions<T extends Pick<Tenure, "fromMs">>(tenures: readonly T[]): [T, T][] {
  const ordered = tenures.toSorted((one, other) => one.fromMs - other.fromMs);
  return ordered.flatMap((after, at): [T, T][] => {
    const before = ordered[at - 1];
    return before === undefined ? [] : [[before, after]];
  });
}
