// Runs the README's shell commands in order, on free ports and in a temporary directory.
import { readFileSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { needsConda } from "../../support/conda-tools.ts";
import { needs } from "../../support/needs.ts";
import { freeBasePort } from "../../support/processes/free-ports.ts";
import { Subprocess } from "../../support/processes/real-kv.ts";
import { PROJECT } from "../../support/project.ts";
import { temporaryFolder } from "../../support/temporary-folder.ts";

const README = readFileSync(join(PROJECT, "README.md"), "utf8");
const { scripts } = JSON.parse(readFileSync(join(PROJECT, "package.json"), "utf8")) as {
  readonly scripts: Readonly<Record<string, string>>;
};
/** What a command with this comment prints. Any other comment is a literal part of the output. */
const DESCRIBED = new Map([
  ["names the dead node and says what still works", /n3.*can still read and write/s],
  ['both values, and their clock as "context"', /^(?=.*apples)(?=.*pears).*"context"/s],
  ['{"apples":2,"pears":1}', /^\{"apples":2,"pears":1\}$/m],
  ["three equal replicas", /(?: equal .*){3}/s],
]);
/** An unhealthy cluster, and siblings. */
const EXIT_CODES = new Map([
  ["./kv status", 9],
  ["./kv get note -b carts -o json", 4],
]);
/** A reader would repeat these until the cluster has noticed a kill or a restart. */
const REPEATABLE = /^(curl|\.\/kv (status|get|key inspect))\b/;

/** The lines of the shell blocks. */
function linesOf(page: string): readonly string[] {
  return [...page.matchAll(/^```sh\n(.*?)\n```$/gms)].flatMap(([, block = ""]) =>
    block.split("\n"),
  );
}

/** What npm would run, without the build, on which other tests are running. */
function withoutNpm(command: string): string {
  return command
    .replace(/\bnpm (?:run )?(\w+)(?: --)?/, (_, name: string) => scripts[name] ?? "false")
    .replace("node scripts/setup.mjs && ", "");
}

test.skipIf(!needs("curl") || !needs("nginx") || !needs("openssl"))(
  "each command of the README prints what its comment says",
  async () => {
    const skipped = ["npm test", "docker ", ...(needsConda("k6") ? [] : ["npm run bench -- k6"])];
    const port = await freeBasePort([0, 1, 2, 100, 101, 102, 1_000]);
    const page = README.replace(/(?<=127\.0\.0\.1:)\d+/g, (at) => String(port + Number(at) - 7080));
    const lines = linesOf(page.replace("--time 20", "--time 5"));
    expect(lines.length).toBeGreaterThan(15);

    const cwd = temporaryFolder();
    for (const name of ["kv", "dist", "bench", "examples"])
      symlinkSync(join(PROJECT, name), join(cwd, name));
    const client: Record<string, string> = {
      KV_ENDPOINTS: `127.0.0.1:${port}`,
      KV_TIMEOUT: "30000",
      no_proxy: "127.0.0.1",
    };
    const shell = (command: string, env: Record<string, string>): Subprocess =>
      new Subprocess(["-c", command], { command: "sh", cwd, env: { NO_COLOR: "1", ...env } });
    let dev: Subprocess | undefined;
    const stop = async (): Promise<void> => {
      dev?.child.kill("SIGINT");
      await dev?.ended;
    };
    onTestFinished(stop);

    for (const line of lines.filter((each) => !skipped.some((start) => each.startsWith(start)))) {
      const [command = "", comment = ""] = withoutNpm(line).split(/ +# /);
      if (line.includes("npm start")) {
        await stop();
        dev = shell(`exec env ${command} --port ${port}`, { KV_REQUEST_TIMEOUT_MS: "20000" });
        await dev.waitForOutput(/Ctrl-C stops/);
        continue;
      }
      const run = async (): Promise<string> => {
        const { exitCode, stdout, stderr } = await shell(command, client).ended;
        const output = stdout.toString();
        expect(exitCode, `${line}\n${output}${stderr}`).toBe(EXIT_CODES.get(command) ?? 0);
        return output;
      };
      // Each line has its own shell, so a variable is passed on through the environment.
      const [, variable] = /\b(\w+)=\$\(/.exec(command) ?? [];
      if (variable !== undefined && !command.startsWith("(")) {
        const { stdout } = await shell(`${command}; printf %s "$${variable}"`, client).ended;
        client[variable] = stdout.toString();
        continue;
      }
      if (!REPEATABLE.test(command)) {
        await run();
        continue;
      }
      const expected = DESCRIBED.get(comment) ?? new RegExp(comment ? `\\b${comment}\\b` : "^$");
      await expect.poll(run, { message: line, interval: 250, timeout: 60_000 }).toMatch(expected);
    }
  },
);
