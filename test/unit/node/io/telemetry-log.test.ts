import { readFileSync } from "node:fs";
import { join } from "node:path";
import { beforeEach, expect, test } from "vitest";
import { utf8 } from "../../../../src/core/encoding/bytes.ts";
import { KvError } from "../../../../src/core/errors.ts";
import { systemTelemetry } from "../../../../src/node/io/telemetry.ts";
import { UNLOGGED } from "../../../../src/ports/telemetry.ts";
import { needsLinuxFile } from "../../../support/needs.ts";
import { temporaryFolder } from "../../../support/temporary-folder.ts";

let folder = "";
beforeEach(() => {
  folder = temporaryFolder();
});

/** What the log holds after `write`. */
function logged(write: (log: ReturnType<typeof systemTelemetry>["log"]) => void): string {
  const file = join(folder, "log");
  const telemetry = systemTelemetry({ level: "debug", base: { node: "n1" }, file });
  write(telemetry.log);
  return readFileSync(file, "utf8");
}

test("a log line is one JSON object with the time, level name, node, fields and message", () => {
  const text = logged((log) => log.info({ peer: "n2", ms: 3 }, "hello"));
  expect(text.match(/\n/g)).toHaveLength(1);
  expect(JSON.parse(text)).toEqual({
    level: "info",
    time: expect.stringMatching(/^\d{4}-\d\d-\d\dT[\d:.]+Z$/),
    node: "n1",
    peer: "n2",
    ms: 3,
    msg: "hello",
  });
});

// `UNLOGGED` lists the names of fields whose content must never reach the log.
test.each(UNLOGGED)("a log field named %s is redacted at three levels of nesting", (name) => {
  const text = logged((log) => {
    // Simulates a bug: the types forbid this field at the top level.
    const mistake = { [name]: "hunter2" } as object;
    log.error({ ...mistake, one: mistake, two: { three: mistake } }, "m");
  });
  expect(text).not.toContain("hunter2");
  expect(text.match(/\[Redacted\]/g)).toHaveLength(3);
});

test.skipIf(!needsLinuxFile("/dev/full"))("logging to a full disk does not throw", () => {
  const { log } = systemTelemetry({ level: "debug", base: {}, file: "/dev/full" });
  expect(() => log.error({ err: new Error("the disk is full") }, "m")).not.toThrow();
});

test("concurrent scrapes share one collection of the metrics", async () => {
  const telemetry = systemTelemetry({ level: "silent", base: {} });
  let collections = 0;
  telemetry.onScrape(() => (collections += 1));
  await Promise.all(Array.from({ length: 100 }, () => telemetry.scrape()));
  expect(collections).toBe(1);
  await telemetry.scrape();
  expect(collections).toBe(2);
});

test("byte arrays are logged only as their length", () => {
  const text = logged((log) => log.warn({ record: utf8("hunter2"), count: 1 }, "m"));
  expect(JSON.parse(text)).toMatchObject({ record: "[7 bytes]", count: 1 });
  // 104,117 are the first two bytes of "hunter2".
  expect(text).not.toMatch(/104,117|hunter2/);
});

test("a logged error includes its code, message, stack and cause", () => {
  const cause = new Error("the disk said no");
  const error = new KvError("internal", "broken", {}, { cause });
  const { err } = JSON.parse(logged((log) => log.error({ err: error }, "m"))) as {
    err: Record<string, string>;
  };
  expect(err).toMatchObject({ type: "KvError", code: "internal" });
  expect(err["message"]).toContain("broken");
  expect(err["stack"]).toContain("telemetry-log.test");
  expect(err["stack"]).toContain("the disk said no");
});
