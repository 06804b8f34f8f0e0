import { readdirSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, test } from "vitest";
import { parse } from "yaml";
import { ERRORS } from "../../../src/core/errors.ts";
import { VERSION } from "../../../src/core/releases/build.ts";
import { needs } from "../../support/needs.ts";
import {
  ALERT_NAMES,
  ALERTS,
  promtool,
  read,
  ROOT,
  RUNBOOK_PAGES,
  RULES,
  rulesOf,
  unknownSeries,
} from "./support.ts";

const RECORDING = rulesOf("recording.yml");

describe.skipIf(!needs("promtool"))("promtool", () => {
  test("accepts the configuration and every rule", () => {
    const config = promtool("check", "config", join(ROOT, "deploy/prometheus/prometheus.yml"));
    expect(config).toMatchObject({ status: 0 });
    for (const file of ["alerts.yml", "recording.yml"]) {
      const checked = promtool("check", "rules", "--lint-fatal", join(RULES, file));
      expect(checked).toMatchObject({ status: 0 });
    }
  });
});

describe("Prometheus rules", () => {
  test("use only metrics that come from a node or a recording rule", () => {
    for (const { expr } of [...RECORDING, ...ALERTS]) expect(unknownSeries(expr)).toEqual([]);
  });

  test("count every 429 or 5xx error code of an operation as a failure", () => {
    /** Errors from configuration changes, /readyz and proxies are not results of operations. */
    const changes = ["members-missing", "change-unknown"];
    /** Limits that an operator has set reject a request before it becomes an operation. */
    const limits = ["rate-limited", "quota-exceeded"];
    const others = [...changes, ...limits, "cut-off", "gateway-unavailable", "gateway-timeout"];
    const failures = Object.entries(ERRORS)
      .filter(([, { status }]) => status !== undefined && (status === 429 || status >= 500))
      .map(([code]) => code)
      .filter((code) => !others.includes(code));
    const failureRatios = RECORDING.filter(({ record }) =>
      record?.startsWith("job:kv_requests_failed:"),
    );
    // One rule for each window: 5 minutes, 30 minutes, 1 hour and 6 hours.
    expect(failureRatios).toHaveLength(4);
    for (const { expr } of failureRatios) {
      const [, codes = ""] = /result=~"([^"]+)"/.exec(expr) ?? [];
      expect(new Set(codes.split("|"))).toEqual(new Set(failures));
    }
  });
});

describe("alerts", () => {
  test.each(ALERTS)("$alert has a severity, a summary and its runbook", (rule) => {
    expect(["page", "ticket"]).toContain(rule.labels?.["severity"]);
    expect(rule.annotations?.["summary"]).toMatch(/\S/);
    expect(rule.annotations?.["runbook_url"]).toBe(`docs/runbooks/${rule.alert}.md`);
  });

  test("every alert has a runbook, and every runbook an alert", () => {
    expect(new Set(RUNBOOK_PAGES)).toEqual(new Set(ALERT_NAMES));
  });
});

describe("runbooks", () => {
  test.each(RUNBOOK_PAGES)(
    "%s starts with the action, has a check and a command, and names only existing metrics",
    (page) => {
      const text = read("docs", "runbooks", `${page}.md`);
      const headings = text.split("\n").filter((line) => line.startsWith("#"));
      expect(headings).toEqual([`# ${page}`, "## What to do", "## Check the result"]);
      expect(text).toMatch(/kv status|curl /);
      expect(unknownSeries(text)).toEqual([]);
    },
  );

  test("the KvBoundExceeded runbook has advice for every limit that can trigger the alert", () => {
    // Collects the names of limits from the places in the source that report one as exceeded.
    const bounds = readdirSync(join(ROOT, "src"), { recursive: true, encoding: "utf8" })
      .filter((file) => file.endsWith(".ts"))
      .flatMap((file) => [
        ...read("src", file).matchAll(/(?:refused\.with|#overflow)\("(\w+)"|bound: "(\w+)"/g),
      ])
      .map(([, inCall, inOption]) => inCall ?? inOption ?? "");
    expect(bounds.length).toBeGreaterThan(15);
    const advice = read("docs", "runbooks", "KvBoundExceeded.md").split("## What to do")[1] ?? "";
    // The alert ignores the limits on log lines.
    const counted = new Set(bounds.filter((bound) => !bound.endsWith("LinesMax")));
    expect([...counted].filter((bound) => !advice.includes(`\`${bound}\``))).toEqual([]);
  });

  test("the index lists every page with the severity of its alert", () => {
    const rows = read("docs", "runbooks", "README.md").match(/^\| \[.*$/gm) ?? [];
    // A row starts like this: | [KvNodeDown](KvNodeDown.md) | page |
    const listed = rows.map((row) =>
      /^\| \[(\w+)\]\(\1\.md\) +\| (\w+) +\|/.exec(row)?.slice(1, 3),
    );
    const defined = ALERTS.map(({ alert, labels }) => [alert, labels?.["severity"]]);
    expect(new Set(listed)).toEqual(new Set(defined));
  });
});

test("Prometheus scrapes exactly the nodes of docker-compose.yml", () => {
  const { scrape_configs: jobs } = parse(read("deploy", "prometheus", "prometheus.yml")) as {
    readonly scrape_configs: readonly {
      readonly job_name: string;
      readonly static_configs: readonly { readonly targets: readonly string[] }[];
    }[];
  };
  const compose = parse(read("docker-compose.yml"), { merge: true }) as {
    readonly services: Readonly<Record<string, { image?: string; expose?: readonly string[] }>>;
  };
  const nodes = Object.entries(compose.services).filter(
    ([, { image }]) => image === `quorate:${VERSION}`,
  );
  const job = jobs.find(({ job_name: name }) => name === "quorate");
  expect(job?.static_configs.flatMap(({ targets }) => targets)).toEqual(
    nodes.map(([name, { expose }]) => `${name}:${expose?.[0]}`),
  );
});
