// A nemesis file gives `kv test run` the shell commands that inject and undo each fault.
// Its commands come in pairs: kill and start, pause and resume, partition and heal. ":" is the shell's no-op.
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";
import { expect, test } from "vitest";
import { loadClusterControl } from "../../../../src/test-bench/nemesis/cluster-control.ts";
import { temporaryFolder } from "../../../support/temporary-folder.ts";

const logCommand = (action: string): string => `echo "${action} $NODE" >>"$NEMESIS_DIR/log"`;

async function controlOf(fields: object) {
  const folder = temporaryFolder();
  const [file, log] = [join(folder, "nemesis.json"), join(folder, "log")];
  writeFileSync(file, JSON.stringify({ nodes: ["a", "b", "c"], ...fields }));
  const control = await loadClusterControl(file, { endpoints: [], env: process.env });
  const commandLog = () => (existsSync(log) ? readFileSync(log, "utf8").trim().split("\n") : []);
  return { control, commandLog };
}

test("a fault command gets node names as environment variables, never as shell code", async () => {
  const partition = 'echo "$NODE / $OTHERS" >"$NEMESIS_DIR/log"';
  const { control, commandLog } = await controlOf({
    nodes: ["$(id)", "b", "c"],
    partition,
    heal: ":",
  });
  await control.inject("partition", "$(id)");
  expect(commandLog()).toEqual(["$(id) / b c"]);
});

test("if a fault command fails, its stderr is reported and the fault is undone exactly once", async () => {
  const { control, commandLog } = await controlOf({
    kill: "echo denied >&2; exit 3",
    start: logCommand("start"),
  });
  await expect(control.inject("kill", "b")).rejects.toThrow(
    "the kill command for b exited with 3: denied",
  );
  await control.healAll();
  await control.healAll();
  expect(commandLog()).toEqual(["start b"]);
});

test("a fault command that hangs is killed after timeoutSeconds", async () => {
  const { control } = await controlOf({ timeoutSeconds: 0.2, pause: "sleep 600", resume: ":" });
  await expect(control.inject("pause", "a")).rejects.toThrow("did not finish within 0.2 s");
});

test("closing the fault injector waits for a running command, undoes its fault, and rejects new faults", async () => {
  const { control, commandLog } = await controlOf({
    kill: `sleep 0.2; ${logCommand("kill")}`,
    start: logCommand("start"),
  });
  const injected = control.inject("kill", "a");
  // Lets the kill command start.
  await Promise.resolve();
  await Promise.all([injected, control.close()]);
  await expect(control.inject("kill", "b")).rejects.toThrow("the test is ending");
  expect(commandLog()).toEqual(["kill a", "start a"]);
});

test("a command that fails to undo a fault is tried three times, without delaying other undo commands", async () => {
  const resume = `${logCommand("resume")}; false`;
  const { control, commandLog } = await controlOf({
    kill: ":",
    start: logCommand("start"),
    pause: ":",
    resume,
  });
  await control.inject("kill", "a");
  await control.inject("pause", "b");
  await expect(control.healAll()).rejects.toThrow("could not undo the pause of b: the resume");
  expect(commandLog()).toEqual(["resume b", "start a", "resume b", "resume b"]);
});

test("all problems of an invalid nemesis file are reported in one error", async () => {
  await expect(controlOf({ nodes: ["a b"], kil: "x", partition: "x", resume: 1 })).rejects.toThrow(
    /unknown field "kil".*"nodes" must.*"resume" must.*"partition" needs "heal".*without "pause"/,
  );
});
