import { Metric } from "./metrics.ts";
import { runScenario } from "./scenario.ts";
import type { ScenarioOptions } from "./scenario.ts";
import { judge } from "./threshold.ts";

interface Script {
  readonly options: {
    readonly scenarios: Readonly<Record<string, ScenarioOptions>>;
    readonly thresholds: Readonly<Record<string, readonly string[]>>;
  };
  readonly [name: string]: unknown;
}

/** The same exit code as k6's. */
const EXIT_THRESHOLDS = 99;

/** Runs a bundled script and exits as k6 would. */
export async function runScript(script: Script): Promise<void> {
  const { scenarios, thresholds } = script.options;
  await Promise.all(
    Object.entries(scenarios).map(([name, options]) => {
      const body = script[options.exec ?? "default"];
      if (typeof body !== "function") throw new Error(`the script has no '${options.exec}'`);
      return runScenario(name, options, body as () => Promise<void>);
    }),
  );
  for (const [name, { kind, measured }] of Metric.all) {
    const sum = measured.reduce((total, { value }) => total + value, 0);
    const text =
      kind === "counter" ? `${sum}` : `${(sum / measured.length || 0).toFixed(3)} on average`;
    console.log(`${name}: ${text} (${measured.length} samples)`);
  }
  const verdicts = Object.entries(thresholds).flatMap(([selector, expressions]) =>
    expressions.map((expression) => judge(selector, expression)),
  );
  for (const { threshold, value, holds } of verdicts) {
    console.log(`${holds ? "ok  " : "FAIL"} ${threshold} (${value})`);
  }
  process.exit(verdicts.every(({ holds }) => holds) ? 0 : EXIT_THRESHOLDS);
}
