// The soak benchmark detects leaks by comparing each resource gauge's median in the middle and last thirds of a run.
// HTML_INJECTION is a <script> tag, which the report must escape.
import { describe, expect, test } from "vitest";
import { failoverSession } from "../../../bench/load/failover-session.ts";
import type { Session } from "../../../bench/load/session.ts";
import { linePlot } from "../../../bench/report/lines.ts";
import { judge } from "../../../bench/soak/judge.ts";
import { parseOptions } from "../../../bench/soak/options.ts";
import { pageOf } from "../../../bench/soak/page.ts";
import type { Gauges, SoakSample } from "../../../bench/soak/sample.ts";
import { HTML_INJECTION, MACHINE } from "./support.ts";

const MiB = 2 ** 20;
const BASELINE: Gauges = {
  residentBytes: 150 * MiB,
  heapBytes: 40 * MiB,
  handles: 15,
  openFiles: 38,
  loopP99Seconds: 0.012,
};

function sampleAt(atSeconds: number, gauges: Gauges | undefined): SoakSample {
  const load = {
    driver: "own open loop",
    requests: 10,
    perSecond: 2,
    p50Ms: 1,
    p99Ms: 5,
    p999Ms: 6,
    errors: 0,
    offeredPerSecond: 2,
    dropped: 0,
    driverP99Ms: 1,
  } as const;
  return { atSeconds, load, gauges: { n1: gauges, [HTML_INJECTION]: undefined } };
}

/** Half an hour, a sample every ten seconds. `share` is the elapsed fraction of the run. */
function samplesOf(gaugesAt: (share: number) => Gauges | undefined): readonly SoakSample[] {
  return Array.from({ length: 180 }, (_, i) => sampleAt(10 * (i + 1), gaugesAt((i + 1) / 180)));
}

function risingGauges(samples: readonly SoakSample[]): readonly string[] {
  return judge(samples, ["n1"]).flatMap(({ gauge, verdict }) => (verdict === "rises" ? gauge : []));
}

describe("leak detection in a soak test", () => {
  test("reports no leak despite cache warm-up in the first third and a spike in every tenth sample", () => {
    let nth = 0;
    const samples = samplesOf((share) => {
      nth += 1;
      const filled = Math.min(1, 3 * share);
      const spike = nth % 10 === 0 ? 2 : 1;
      return { ...BASELINE, residentBytes: BASELINE.residentBytes * filled * spike };
    });
    // One verdict for each of the five gauges.
    expect(judge(samples, ["n1"]).map(({ verdict }) => verdict)).toEqual(Array(5).fill("flat"));
  });

  test.each([
    ["residentBytes", 100 * MiB],
    ["heapBytes", 100 * MiB],
    ["handles", 60],
    ["openFiles", 120],
    ["loopP99Seconds", 0.2],
  ] as const)("reports only %s as rising if it grows by %d over the run", (gauge, growth) => {
    const samples = samplesOf((share) => ({
      ...BASELINE,
      [gauge]: BASELINE[gauge] + share * growth,
    }));
    expect(risingGauges(samples)).toEqual([gauge]);
  });

  test("ignores samples in which the node did not respond", () => {
    let nth = 0;
    expect(risingGauges(samplesOf(() => ((nth += 1) % 3 === 0 ? undefined : BASELINE)))).toEqual(
      [],
    );
  });

  test("gives no verdict for a short run, in which growth may be cache warm-up", () => {
    // 60 samples are 10 minutes, all of which count as warm-up.
    const short = samplesOf((share) => ({ ...BASELINE, handles: 15 + 100 * share })).slice(0, 60);
    expect(new Set(judge(short, ["n1"]).map(({ verdict }) => verdict))).toEqual(
      new Set(["too short to tell"]),
    );
  });
});

describe("soak options", () => {
  test("default to 30 minutes at 70% load with a restart every 5 minutes", () => {
    expect(parseOptions([])).toMatchObject({ minutes: 30, share: 0.7, restartSeconds: 300 });
    expect(parseOptions(["--minutes", "0.5", "--rate", "100"])).toMatchObject({
      minutes: 0.5,
      rate: 100,
    });
  });

  test.each(["minutes", "share", "rate", "restart-seconds", "sample-seconds"])(
    "reject --%s unless it is a finite positive number",
    (name) => {
      for (const value of ["0", "-1", "x", "Infinity"]) {
        expect(() => parseOptions([`--${name}=${value}`])).toThrow(`--${name}`);
      }
    },
  );
});

describe("a client with several endpoints", () => {
  const sessionOf = (name: string, sent: string[], failure?: string): Session => ({
    send: async (_op, key) => {
      sent.push(`${name} ${key}`);
      return failure;
    },
    close: async () => void sent.push(`${name} closed`),
  });

  test("sends requests round-robin, and retries a failure once on the next endpoint", async () => {
    const sent: string[] = [];
    const session = failoverSession([
      sessionOf("a", sent),
      sessionOf("b", sent, "answered 503"),
      sessionOf("c", sent),
    ]);
    for (const key of ["1", "2", "3"]) expect(await session.send("get", key)).toBeUndefined();
    // Each entry is "endpoint key". The rotation starts at b.
    expect(sent).toEqual(["b 1", "c 1", "c 2", "a 3"]);
    await session.close();
    expect(sent.slice(4)).toEqual(["a closed", "b closed", "c closed"]);
  });

  test("returns the second error if the retry also fails", async () => {
    const sent: string[] = [];
    const session = failoverSession([
      sessionOf("a", sent, "answered 503"),
      sessionOf("b", sent, "answered 500"),
    ]);
    expect(await session.send("put", "k")).toBe("answered 503");
    expect(sent).toEqual(["b k", "a k"]);
  });
});

describe("the soak report", () => {
  const options = parseOptions([]);

  test("plots each gauge and escapes HTML", () => {
    const samples = samplesOf(() => BASELINE);
    const page = pageOf({
      format: 1,
      machine: MACHINE,
      options,
      capacity: 10_000,
      offeredPerSecond: 7_000,
      samples,
      restarts: [300, 600],
      judgements: judge(samples, ["n1"]),
      failed: 0,
      checked: {
        seconds: 1_800,
        requests: 18_000,
        again: 0,
        longestMs: 5,
        lateMs: 1,
        failures: {},
        missing: 1,
        violations: [HTML_INJECTION],
      },
    });
    expect(page).not.toContain("<script");
    expect(page).toContain("70 % of the 10000");
    // Five gauges, and the request latency.
    expect(page.match(/<svg/g)).toHaveLength(6);
    // Both restarts are marked in each of the six charts.
    expect(page.match(/class="mark"/g)).toHaveLength(12);
  });

  test("leaves a gap in a line where a value is missing", () => {
    const points = [1, undefined, 3, 4].map((y, x) => ({ x, y }));
    const plot = linePlot({ title: "t", unit: "s", lines: [{ label: "l", points }] });
    // In an SVG path, M starts a new segment and L continues it.
    expect(/class="line"[^>]* d="([^"]*)"/.exec(plot)?.[1]?.match(/[ML]/g)).toEqual([
      "M",
      "M",
      "L",
    ]);
  });
});
