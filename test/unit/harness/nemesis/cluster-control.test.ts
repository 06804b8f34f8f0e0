import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";
import { expect, test } from "vitest";
import { loadClusterControl } from "../../../../src/harness/nemesis/cluster-control.ts";
import { temporaryFolder } from "../../../support/temporary-folder.ts";

const logs = (action: string): string => `echo "${action} $NODE" >>"$NEMESIS_DIR/log"`;

async function controlOf(fields: object) {
  const folder = temporaryFolder();
  const [file, log] = [join(folder, "nemesis.json"), join(folder, "log")];
  writeFileSync(file, JSON.stringify({ nodes: ["a", "b", "c"], ...fields }));
  const control = await loadClusterControl(file, { endpoints: [], env: process.env });
  const ran = () => (existsSync(log) ? readFileSync(log, "utf8").trim().split("\n") : []);
  return { control, ran };
}

test("names reach a command as variables, never as shell code", async () => {
  const partition = 'echo "$NODE / $OTHERS" >"$NEMESIS_DIR/log"';
  const { control, ran } = await controlOf({ nodes: ["$(id)", "b", "c"], partition, heal: ":" });
  await control.inject("partition", "$(id)");
  expect(ran()).toEqual(["$(id) / b c"]);
});

test("a command that fails shows its stderr, and its fault is undone once", async () => {
  const { control, ran } = await controlOf({
    kill: "echo denied >&2; exit 3",
    start: logs("start"),
  });
  await expect(control.inject("kill", "b")).rejects.toThrow(
    "the kill command for b exited with 3: denied",
  );
  await control.healAll();
  await control.healAll();
  expect(ran()).toEqual(["start b"]);
});

test("a command that hangs is killed at the time limit", async () => {
  const { control } = await controlOf({ timeoutSeconds: 0.2, pause: "sleep 600", resume: ":" });
  await expect(control.inject("pause", "a")).rejects.toThrow("did not finish within 0.2 s");
});

test("an inverse waits for its fault, and no fault follows close", async () => {
  const { control, ran } = await controlOf({
    kill: `sleep 0.2; ${logs("kill")}`,
    start: logs("start"),
  });
  const injected = control.inject("kill", "a");
  await Promise.resolve();
  await Promise.all([injected, control.close()]);
  await expect(control.inject("kill", "b")).rejects.toThrow("the test is ending");
  expect(ran()).toEqual(["kill a", "start a"]);
});

test("an inverse that fails is tried three times, and does not hold up the others", async () => {
  const resume = `${logs("resume")}; false`;
  const { control, ran } = await controlOf({ kill: ":", start: logs("start"), pause: ":", resume });
  await control.inject("kill", "a");
  await control.inject("pause", "b");
  await expect(control.healAll()).rejects.toThrow("could not undo the pause of b: the resume");
  expect(ran()).toEqual(["resume b", "start a", "resume b", "resume b"]);
});

test("every problem of a file is named at once", async () => {
  await expect(controlOf({ nodes: ["a b"], kil: "x", partition: "x", resume: 1 })).rejects.toThrow(
    /unknown field "kil".*"nodes" must.*"resume" must.*"partition" needs "heal".*without "pause"/,
  );
});
