import process from "node:process";
import { KvError, messageOf } from "../../core/errors.ts";
import type { Store } from "../../test-bench/workload/driver.ts";
import { saveRun } from "../../test-bench/run/check-run.ts";
import { runTest, timeoutMsOf, type TestEnding } from "../../test-bench/run/run-test.ts";
import { requireSupport } from "../../test-bench/workload/workloads.ts";
import { CliError, EXIT, Interrupted } from "../exit-code.ts";
import { makePrivateFolder } from "../../node/io/files/folders.ts";
import { fileError } from "../files/file-error.ts";
import { withJunitFile } from "../nemesis/junit-file.ts";
import { withTemporaryCluster } from "../nemesis/temporary-cluster.ts";
import { withHealing } from "../nemesis/with-healing.ts";
import type { Output, Terminal } from "../output/output.ts";
import { checkFlags, planTest, type Plan } from "./plan.ts";
import { reportRun, type Reported } from "./report-run.ts";
import type { RunFlags } from "./run-flags.ts";

/** The time limit for a driver to open its store, or to clean up. */
const DRIVER_SECONDS_MAX = 45;
const CLOSE_SECONDS_MAX = 5;

interface Outcome {
  readonly reported: Reported;
  /** An interruption, or a failure to heal. */
  readonly failure: unknown;
}

/** `kv test run`. @returns the exit code */
export async function testCluster(flags: RunFlags, modules: Terminal): Promise<number> {
  const { nodes } = flags;
  const outcome = await withJunitFile({ file: flags.junit, suite: "kv test run" }, async () => {
    checkFlags(flags);
    if (nodes === undefined) return runPlan(await planTest(flags, modules.shell), flags, modules);
    await modules.output.note(
      `starting a temporary local cluster of ${nodes} node${nodes === 1 ? "" : "s"}`,
    );
    return withTemporaryCluster(
      { count: nodes, port: flags.port, faults: flags.faults },
      modules.shell,
      async (cluster) => {
        const plan = await planTest(flags, modules.shell, cluster);
        const ran = await runPlan(plan, flags, modules);
        await cluster.saveLogs(plan.options.folder);
        return ran;
      },
    );
  });
  // Last, because a failure of stdout, such as a closed terminal, ends the process.
  await outcome.reported.print(modules.output);
  return exitCodeOf(outcome);
}

async function runPlan(plan: Plan, flags: RunFlags, modules: Terminal): Promise<Outcome> {
  // A driver that lacks an error listener throws when its node dies. That must not skip the report and the clean-up.
  const crashed = new AbortController();
  const onCrash = (error: unknown): void =>
    crashed.abort(new Error(`uncaught exception: ${messageOf(error)}`));
  const store = await openStore(plan, flags);
  process.on("uncaughtException", onCrash);
  try {
    await prepare(plan, store);
    await announce(plan, store, modules.output);
    return await runAndReport(plan, flags, { ...modules, store, crashed: crashed.signal });
  } finally {
    await cleanUp(plan, flags, { store, output: modules.output });
    process.off("uncaughtException", onCrash);
  }
}

function exitCodeOf({ reported: { verdict }, failure }: Outcome): number {
  if (failure !== undefined && !(failure instanceof Interrupted)) return EXIT.internal;
  if (failure !== undefined && verdict !== "false") return EXIT.interrupted;
  return verdict === "true" ? EXIT.ok : EXIT.checkFailed;
}

async function openStore(
  { driver, endpoints, options, run }: Plan,
  flags: RunFlags,
): Promise<Store> {
  const target = {
    endpoints,
    namespace: run.namespace,
    workload: options.workload.name,
    timeoutMs: timeoutMsOf(options.workload),
    options: Object.fromEntries(flags.driverOption ?? []),
  };
  try {
    return await withinSeconds(DRIVER_SECONDS_MAX, () => driver.open(target));
  } catch (error) {
    if (error instanceof KvError) throw error;
    const message = `the driver ${driver.name} could not open the store: ${messageOf(error)}`;
    throw new CliError(EXIT.internal, message);
  }
}

/** Fails before the test rather than after it. */
async function prepare({ options, run }: Plan, store: Store): Promise<void> {
  try {
    requireSupport(options.workload, store);
  } catch (error) {
    throw new CliError(EXIT.usage, messageOf(error));
  }
  try {
    await makePrivateFolder(options.folder);
    saveRun(options.folder, run);
  } catch (error) {
    throw fileError("write", options.folder, error);
  }
}

async function announce(plan: Plan, { bucket }: Store, output: Output): Promise<void> {
  const { options, endpoints, run, control } = plan;
  const where =
    bucket === undefined
      ? `under the prefix ${run.namespace}`
      : `in the bucket ${run.namespace} (${bucket.mode}, N=${bucket.n} R=${bucket.r} W=${bucket.w})`;
  const through = endpoints.length === 1 ? "1 endpoint" : `${endpoints.length} endpoints`;
  await output.note(`${options.clients} clients, ${through}, ${options.seconds} s ${where}`);
  await output.note(`recording to ${options.folder}`);
  if (control === undefined)
    await output.note("no faults will be injected: that needs --nemesis or --nodes");
}

async function runAndReport(
  { options, control, nemesis, run }: Plan,
  { junit }: RunFlags,
  modules: Terminal & { readonly store: Store; readonly crashed: AbortSignal },
): Promise<Outcome> {
  const { shell, output, store, crashed } = modules;
  const onProgress = (text: string): void => void output.note(text).catch(() => undefined);
  const early = new AbortController();
  let ending: TestEnding | undefined;
  let failure: unknown;
  const test = async (interruption: AbortSignal): Promise<void> => {
    const interrupt = (): void => {
      failure = interruption.reason;
      early.abort(new Error(`interrupted by ${messageOf(failure)}`));
    };
    if (interruption.aborted) interrupt();
    interruption.addEventListener("abort", interrupt);
    const signal = AbortSignal.any([early.signal, crashed]);
    ending = await runTest(options, { store, control, signal, onProgress });
  };
  try {
    await (nemesis === undefined ? test(shell.signal) : withHealing(nemesis, modules, test));
  } catch (error) {
    failure = error;
  }
  // Printed first: a cluster that is not healed is more urgent than the report, which may fail too.
  if (failure !== undefined && !(failure instanceof Interrupted)) await output.error(failure);
  const ended = { ...run, ending };
  try {
    saveRun(options.folder, ended);
  } catch (error) {
    throw fileError("write", options.folder, error);
  }
  return { reported: reportRun(options.folder, ended, junit), failure };
}

async function cleanUp(
  { run: { namespace, removal } }: Plan,
  { keep = false, nodes }: RunFlags,
  { store, output }: { readonly store: Store; readonly output: Output },
): Promise<void> {
  try {
    if (!keep && nodes === undefined)
      await withinSeconds(DRIVER_SECONDS_MAX, () => store.cleanUp());
  } catch (error) {
    await output.warn(
      `${namespace} was not removed (${messageOf(error)}). To remove it: ${removal}`,
    );
  }
  // The process is about to exit, which closes every connection anyway.
  await withinSeconds(CLOSE_SECONDS_MAX, () => store.close()).catch(() => undefined);
  if (keep) await output.note(`kept ${namespace}. To remove it: ${removal}`);
}

/** For calls into a driver, which may hang. The call itself is not cancelled. */
async function withinSeconds<T>(seconds: number, call: () => Promise<T>): Promise<T> {
  let timer: NodeJS.Timeout | undefined;
  const expired = new Promise<never>((_, reject) => {
    timer = setTimeout(() => reject(new Error(`no result within ${seconds} s`)), seconds * 1_000);
  });
  try {
    return await Promise.race([call(), expired]);
  } finally {
    clearTimeout(timer);
  }
}
