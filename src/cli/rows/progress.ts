import type { SingleBar } from "cli-progress";
import { canPaint } from "../output/colors.ts";
import { durationText } from "../../health/usage-text.ts";
import type { Shell } from "../shell.ts";

/** Erases the bar's line and re-enables line wrapping, which the bar disables. */
const LEAVE_BAR = "\r\u001b[K\u001b[?7h";
/** Saves the cursor below the printed text, because the bar returns there when it ends, and disables wrapping again. */
const BACK_TO_BAR = "\u001b7\u001b[?7l";

/** No estimate is shown in the first second, which is mostly start-up time. */
const FIRST_ESTIMATE_MS = 1_000;

/** Shows how much of a file is done, or how many rows are: a bar on a terminal, nothing elsewhere. */
export class Progress {
  readonly #begunMs = performance.now();
  readonly #bar: SingleBar | undefined;
  readonly #shell: Shell;
  #rows = 0;
  #bytes = 0;

  private constructor(bar: SingleBar | undefined, shell: Shell) {
    this.#bar = bar;
    this.#shell = shell;
  }

  static async open(
    {
      bytes,
      verb,
      unit = "rows",
      quiet,
    }: { bytes: number | "rows only" | undefined; verb: string; unit?: string; quiet: boolean },
    shell: Shell,
  ): Promise<Progress> {
    const { stderr, env } = shell;
    if (bytes === undefined || quiet || stderr.isTTY !== true || !canPaint(env)) {
      return new Progress(undefined, shell);
    }
    const { default: progress } = await import("cli-progress");
    const bar = new progress.SingleBar({
      stream: shell.stderr,
      // A narrow terminal truncates the line, so the bar comes after the numbers.
      format:
        bytes === "rows only"
          ? `${verb}  {rows} ${unit}  {rate} ${unit}/s`
          : `${verb} {percentage}%  {rows} rows  {rate} rows/s  {left} left  [{bar}]`,
      clearOnComplete: true,
      hideCursor: true,
    });
    const total = bytes === "rows only" ? 1 : bytes;
    bar.start(total, 0, { rows: 0, rate: 0, left: "?" });
    return new Progress(bar, shell);
  }

  /** @param done `rows`: how many were done since the last call */
  row({ end, rows = 1 }: { readonly end: number; readonly rows?: number }): void {
    this.#rows += rows;
    if (this.#bar === undefined) return;
    this.#bytes = Math.max(this.#bytes, end);
    const [rate, left] = [this.rowsPerSecond(), this.#left()];
    this.#bar.update(this.#bytes, { rows: this.#rows, rate, left });
  }

  /** Extrapolates from the average rate since the start. Rows come in bursts, so the recent rate would mislead. */
  #left(): string {
    const [total, takenMs] = [this.#bar?.getTotal() ?? 0, performance.now() - this.#begunMs];
    if (takenMs < FIRST_ESTIMATE_MS || this.#bytes === 0 || this.#bytes > total) return "?";
    return durationText((takenMs * (total - this.#bytes)) / this.#bytes);
  }

  /** Prints a line without garbling the bar. */
  async print(write: () => Promise<void>): Promise<void> {
    if (this.#bar === undefined) return write();
    this.#shell.stderr.write(LEAVE_BAR);
    await write();
    this.#shell.stderr.write(BACK_TO_BAR);
  }

  rowsPerSecond(): number {
    const seconds = (performance.now() - this.#begunMs) / 1000;
    return Math.round(this.#rows / Math.max(seconds, 0.001));
  }

  close(): void {
    this.#bar?.stop();
  }
}
