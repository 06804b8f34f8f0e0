import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { messageOf } from "../../core/errors.ts";
import { exposureWarnings } from "../../node/io/files/exposure.ts";
import { CliError, EXIT, Interrupted } from "../exit-code.ts";
import type { Output } from "../output/output.ts";
import { BUNDLE_FILES, FORMER_SECRET_FILE } from "../provision/bundle.ts";
import {
  checkData,
  checkIdentity,
  checkKeyPair,
  checkRenewal,
  checkSecret,
} from "./conflict-checks.ts";
import { inspect, serviceState, textOf, type Installation } from "./installation.ts";
import {
  checkAccess,
  checkAddress,
  checkClock,
  checkGroup,
  checkPorts,
  checkSystemd,
} from "./machine-checks.ts";
import type { Machine } from "./machine.ts";
import { stepsOf, type Step } from "./steps.ts";
import { SERVICE } from "./unit.ts";

const START_TIMEOUT_MS = 120_000;
const POLL_MS = 500;
/** Names the run of the service that has outdated options, so that a repetition still asks for the restart. */
const OUTDATED_RUN_FILE = "/run/quorate-needs-restart";

const REQUIRED_CHECKS = [
  checkSystemd,
  checkIdentity,
  checkData,
  checkKeyPair,
  checkPorts,
  checkAccess,
  checkGroup,
];
/** The checks that can be wrong, and when they are. */
const SKIPPABLE_CHECKS = [
  { name: "address", check: checkAddress, when: "Behind NAT" },
  { name: "clock", check: checkClock, when: "If something else sets the clock" },
  { name: "certificate", check: checkRenewal, when: "To install the bundle anyway" },
  { name: "secret", check: checkSecret, when: "To replace the secret anyway" },
];

export interface InstallOptions {
  readonly source: string;
  readonly data?: string | undefined;
  readonly dryRun?: boolean;
  /** Separated by commas. */
  readonly skipCheck?: string;
}

/** Never restarts a running node: only the operator has the credentials to ask whether the cluster can spare it. */
export async function install(
  options: InstallOptions,
  machine: Machine,
  output: Output,
): Promise<void> {
  const { dryRun = false, skipCheck } = options;
  if (!machine.isSuperuser && !dryRun) {
    const advice = "Use sudo, preview it with --dry-run, or run the bundle with `kv serve`.";
    throw new CliError(EXIT.forbidden, "kv install needs root", advice);
  }
  const installation = await inspect(options, machine);
  await runChecks(installation, skipCheck?.split(",") ?? []);
  if (!machine.isSuperuser)
    await output.note("only root can check the access of the service's account");
  const secrets = [BUNDLE_FILES.secretFile, FORMER_SECRET_FILE, BUNDLE_FILES.tlsKey];
  for (const text of exposureWarnings(secrets.map((name) => join(options.source, name))))
    await output.warn(text);

  const { bundle, service, isRunning } = installation;
  const needed = [...stepsOf(installation)];
  const steps = needed.filter((it) => !(isRunning && it.needsStop));
  const run = service["InvocationID"] ?? "";
  const marker = join(machine.root, OUTDATED_RUN_FILE);
  const needsRestart =
    isRunning && (needed.some((it) => it.needsRestart) || textOf(marker) === run);
  if (needsRestart && !dryRun) writeFileSync(marker, run);
  for (const step of steps) {
    if (!output.forPrograms) await output.data(`${step.text}\n`);
    if (!dryRun) await apply(step);
  }
  if (!dryRun && !needsRestart) await waitUntilAlive(installation);

  const { id, role } = bundle;
  if (output.forPrograms)
    await output.json({ id, dryRun, steps: steps.map((it) => it.text), needsRestart });
  if (needsRestart) {
    const first =
      role === "member" ? `\`kv member ok-to-stop ${id} --wait\` as an operator, then ` : "";
    const restart =
      steps.length < needed.length
        ? `\`sudo systemctl stop ${SERVICE}\` and this command`
        : `\`sudo systemctl restart ${SERVICE}\``;
    await output.warn(`${id} applies the changes only at a restart. Run ${first}${restart} here.`);
  }
  if (dryRun) await output.note("dry run: nothing was changed");
  else if (!isRunning)
    await output.note(
      `${id} is running. Once all nodes are installed, continue where you ran \`kv init\`: \`kv status\`, or \`kv member add\` for a new member.`,
    );
  else if (!needsRestart)
    await output.note(`${id} is running, and needs no restart for this bundle`);
}

/** @throws CliError with all problems, so that one round of fixes is enough */
async function runChecks(installation: Installation, skipped: readonly string[]): Promise<void> {
  const names = SKIPPABLE_CHECKS.map(({ name }) => name);
  const unknown = skipped.find((name) => !names.includes(name));
  if (unknown !== undefined)
    throw new CliError(EXIT.usage, `--skip-check takes ${names.join(", ")}, not '${unknown}'`);
  const problems: string[] = [];
  for (const { name, check, when } of SKIPPABLE_CHECKS.filter((it) => !skipped.includes(it.name))) {
    for await (const problem of check(installation))
      problems.push(`${problem}\n    ${when}, add --skip-check ${name}.`);
  }
  for (const check of REQUIRED_CHECKS) {
    for await (const problem of check(installation)) problems.push(problem);
  }
  if (problems.length === 0) return;
  const title = `cannot install ${installation.bundle.id}; nothing was changed`;
  throw new CliError(EXIT.checkFailed, [title, ...problems].join("\n  - "));
}

async function apply(step: Step): Promise<void> {
  try {
    await step.apply();
  } catch (error) {
    if (error instanceof CliError || error instanceof Interrupted) throw error;
    const advice = "Fix the cause, and repeat the command.";
    throw new CliError(EXIT.internal, `${step.text}: ${messageOf(error)}`, advice);
  }
}

/** Does not wait for readiness, because the other members may not be installed yet. */
async function waitUntilAlive({ machine, config }: Installation): Promise<void> {
  const deadline = performance.now() + START_TIMEOUT_MS;
  while (!(await machine.isAlive(config.listen))) {
    const hasExited = (await serviceState(machine))["ActiveState"] !== "active";
    if (hasExited || performance.now() > deadline) {
      const log = await machine.run(["journalctl", "-u", SERVICE, "-n", "10", "-o", "cat"]);
      const state = hasExited ? "has exited" : `has not responded in ${START_TIMEOUT_MS / 1_000} s`;
      const title = `${config.id} is installed, but ${state}. The end of \`journalctl -u ${SERVICE}\`:`;
      throw new CliError(EXIT.internal, [title, ...log.text.split("\n")].join("\n  "));
    }
    await sleep(POLL_MS);
  }
}
