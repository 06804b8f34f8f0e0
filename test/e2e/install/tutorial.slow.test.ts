import { readFileSync, readdirSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { expect, onTestFinished, test } from "vitest";
import { needs } from "../../support/needs.ts";
import { freeDevPort } from "../../support/processes/dev-cluster.ts";
import { KV_PATH, Subprocess } from "../../support/processes/real-kv.ts";
import { PROJECT } from "../../support/project.ts";
import { temporaryFolder } from "../../support/temporary-folder.ts";
import { type Step, normalised, patternOf, stepsOf } from "./console-steps.ts";

/** These run in a terminal of their own until the reader presses Ctrl-C. */
const SERVER = /^\.\/kv (dev|serve) /;
/** These are safe to repeat, as a reader would until the cluster has noticed a kill or a restart. */
const REPEATABLE = /^(curl|\.\/kv (status|get|ls|key inspect))\b/;
/** Counts tries, not time, so a slow machine gets as many as a fast one. */
const TRIES_MAX = 200;
const PAUSE_MS = 250;
/** Keeps a request from timing out on a busy machine. */
const ENV = { KV_TIMEOUT: "30000", NO_COLOR: "1", no_proxy: "127.0.0.1" };

/** Polls until the output is what the page shows. */
async function expectOutput(step: Step, read: () => Promise<string> | string, tries: number) {
  const pattern = patternOf(step.output);
  let output = normalised(await read());
  for (let left = tries - 1; left > 0 && !pattern.test(output); left -= 1) {
    await sleep(PAUSE_MS);
    output = normalised(await read());
  }
  expect(output, `$ ${step.command}\n${output}`).toMatch(pattern);
}

test.skipIf(!needs("curl"))("each command of the tutorial prints what the page shows", async () => {
  const port = await freeDevPort();
  const page = readFileSync(join(PROJECT, "docs/start/tutorial.md"), "utf8")
    .replace(/127\.0\.0\.1:708(\d)/g, (_, node: string) => `127.0.0.1:${port + Number(node)}`)
    .replace("$ ./kv dev ", `$ ./kv dev --port ${port} `);
  const steps = stepsOf(page);
  expect(steps.length).toBeGreaterThan(20);

  const cwd = temporaryFolder();
  symlinkSync(KV_PATH, join(cwd, "kv"));
  symlinkSync(join(PROJECT, "examples"), join(cwd, "examples"));
  const exported: string[] = [];
  const shell = (command: string) =>
    new Subprocess(["-c", ["exec 2>&1", ...exported, command].join("\n")], {
      command: "sh",
      cwd,
      env: ENV,
    });
  const servers: Subprocess[] = [];
  const stopServers = async () => {
    for (const server of servers) server.child.kill("SIGINT");
    await Promise.all(servers.map((server) => server.ended));
  };
  onTestFinished(stopServers);

  for (const step of steps) {
    const { command } = step;
    if (command.startsWith("export ")) exported.push(command);
    // The tutorial ends by deleting its data. A reader would press Ctrl-C first.
    if (command.startsWith("rm ")) await stopServers();
    if (SERVER.test(command)) {
      const server = shell(`exec ${command}`);
      servers.push(server);
      // On a busy machine, warnings may come first.
      const started = { command, output: `…\n${step.output}` };
      await expectOutput(started, () => server.stdout, TRIES_MAX);
    } else {
      const run = async () => (await shell(command).ended).stdout.toString();
      await expectOutput(step, run, REPEATABLE.test(command) ? TRIES_MAX : 1);
    }
  }
  expect(readdirSync(cwd).toSorted()).toEqual(["examples", "kv"]);
});
