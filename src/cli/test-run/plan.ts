import { randomBytes } from "node:crypto";
import { join } from "node:path";
import type { ClientCredentials } from "../../client/options.ts";
import { messageOf } from "../../core/errors.ts";
import { hasPassword, redactUrl } from "../../core/redact-url.ts";
import type { Driver } from "../../test-bench/workload/driver.ts";
import { checkDriverOptions, loadDriver, QUORATE } from "../../test-bench/drivers/load-driver.ts";
import type { ClusterControl } from "../../test-bench/nemesis/cluster-control.ts";
import { DISK_LOSSES } from "../../test-bench/nemesis/local-faults.ts";
import { CHECKOUT_FAULTS, TEST_FAULTS } from "../../test-bench/nemesis/test-faults.ts";
import type { RunRecord } from "../../test-bench/run/check-run.ts";
import { timeoutMsOf, type TestOptions } from "../../test-bench/run/run-test.ts";
import {
  PORTABLE_WORKLOADS,
  workloadNamed,
  type Workload,
} from "../../test-bench/workload/workloads.ts";
import { CliError, EXIT } from "../exit-code.ts";
import {
  connectionArguments,
  kvCommand,
  openNemesis,
  type OpenNemesis,
} from "../nemesis/open-nemesis.ts";
import type { TemporaryCluster } from "../nemesis/temporary-cluster.ts";
import { credentialsOf } from "../open-client.ts";
import { endpointsOf } from "../settings/global-flags.ts";
import { listOf } from "../settings/table.ts";
import type { Shell } from "../shell.ts";
import type { RunFlags } from "./run-flags.ts";

/** A test whose flags have been checked. Nothing has been written yet. */
export interface Plan {
  readonly driver: Driver;
  readonly endpoints: readonly string[];
  readonly control: ClusterControl | undefined;
  /** undefined also for a temporary cluster, which needs no healing. */
  readonly nemesis: OpenNemesis | undefined;
  readonly options: TestOptions;
  readonly run: RunRecord;
}

/** Checks what needs no cluster. @throws CliError if the flags contradict each other */
export function checkFlags(flags: RunFlags): void {
  const { nodes, n = 1, connectionFlags } = flags;
  const workload = workloadOf(flags);
  if (!PORTABLE_WORKLOADS.has(workload.name) && flags.driver !== QUORATE) {
    throw usage(
      `the workload ${workload.name} tests Quorate's client, so it needs the driver quorate`,
    );
  }
  for (const name of flags.faults ?? []) {
    const need = CHECKOUT_FAULTS.get(name);
    if (need === undefined) continue;
    throw usage(
      `--faults ${name} needs ${need}. In a checkout of Quorate, use \`npm run jepsen -- run --faults ${name}\``,
    );
  }
  if (nodes === undefined && flags.port !== undefined)
    throw usage("--port needs --nodes; select a running cluster with --endpoints");
  if (nodes === undefined) return;
  const unfit = [
    connectionFlags,
    flags.nemesis === undefined ? "" : "--nemesis",
    flags.driver === QUORATE ? "" : "--driver",
    flags.keep === true ? "--keep" : "",
  ].filter((it) => it !== "");
  if (unfit.length > 0)
    throw usage(
      `--nodes starts a temporary cluster, so it cannot be combined with ${unfit.join(", ")}`,
    );
  if (n > nodes) throw usage(`--n ${n} is more than --nodes ${nodes}`);
  const loss = flags.faults?.find((name) => DISK_LOSSES.has(name));
  if (loss !== undefined && [nodes, flags.n, flags.w].includes(1))
    throw usage(`--faults ${loss} needs W of 2 or more: it may destroy the only copy of a write`);
}

/** @throws CliError if the flags do not fit the driver or the nemesis */
export async function planTest(
  flags: RunFlags,
  shell: Shell,
  temporary?: TemporaryCluster,
): Promise<Plan> {
  const workload = workloadOf(flags);
  // The credentials of a profile are for another cluster.
  const driver = await driverOf(flags, temporary ? {} : await credentialsOf(flags));
  const nemesis =
    flags.nemesis === undefined ? undefined : await openNemesis(flags.nemesis, flags, shell);
  const control = temporary?.control ?? nemesis?.control;
  const urls =
    temporary?.endpoints ??
    (flags.driver === QUORATE ? endpointsOf(flags) : endpointsOfOtherStore(flags));
  // One endpoint is enough to name the whole cluster of `kv dev`.
  const endpoints = urls.length === 1 ? (control?.endpoints ?? urls) : urls;
  const faults = faultsOf(flags, control);
  const needsEveryFault = flags.faults !== undefined;
  const id = randomBytes(4).toString("hex");
  const namespace = `kv-test-${id}`;
  const name = `${driver.name.replaceAll(/[^\w-]/g, "_")}-${flags.workload}`;
  const began = new Date().toISOString().slice(0, 19).replaceAll(":", "-");
  const connection = temporary ? [] : connectionArguments(flags, endpoints.map(redactUrl));
  const removal =
    flags.driver === QUORATE
      ? kvCommand(["bucket", "rm", namespace, "--yes", ...connection])
      : `delete the keys whose names begin with ${namespace}`;
  return {
    driver,
    endpoints,
    control,
    nemesis,
    options: {
      workload,
      endpoints,
      seconds: flags.time,
      clients: flags.clients,
      seed: flags.seed,
      faults,
      needsEveryFault,
      faultSeconds: flags.faultSeconds,
      folder: join(flags.out, `${began}-${name}-${id}`),
    },
    run: {
      name,
      command: kvCommand(["test", "run", ...connection, ...testArguments(flags)]),
      namespace,
      removal: temporary ? "" : removal,
      faults,
      needsEveryFault,
      heal: nemesis && kvCommand(nemesis.healArguments),
      asIfStrict: flags.asIfStrict === true,
      timeoutMs: timeoutMsOf(workload),
    },
  };
}

async function driverOf(flags: RunFlags, credentials: ClientCredentials): Promise<Driver> {
  const { n, r, w } = flags;
  if (flags.driver !== QUORATE && (n ?? r ?? w) !== undefined) {
    throw usage("--n, --r and --w apply only to the driver quorate; others take --driver-option");
  }
  try {
    const driver = await loadDriver(flags.driver, { credentials, n, r, w });
    checkDriverOptions(driver, flags.driverOption?.keys() ?? []);
    return driver;
  } catch (error) {
    throw usage(messageOf(error));
  }
}

function faultsOf(flags: RunFlags, control: ClusterControl | undefined): readonly string[] {
  if (flags.faults?.includes("overload") && flags.driver !== QUORATE)
    throw usage("the fault overload needs the driver quorate");
  if (control === undefined) {
    if ((flags.faults?.[0] ?? flags.faultSeconds) === undefined) return [];
    throw usage("--faults and --fault-seconds need --nemesis, or --nodes for a temporary cluster");
  }
  const subject =
    flags.nemesis === undefined ? "the temporary cluster" : `the nemesis ${flags.nemesis}`;
  for (const name of flags.faults ?? []) {
    const obstacle = TEST_FAULTS.get(name)?.obstacle(control);
    if (obstacle !== undefined) throw usage(`--faults ${name}: ${subject} ${obstacle}`);
  }
  return flags.faults ?? control.defaultFaults ?? control.faults;
}

function workloadOf({ workload: name }: RunFlags): Workload {
  const workload = workloadNamed(name);
  if (workload === undefined) throw usage(`there is no workload '${name}'`);
  return workload;
}

/** The flags that determine the test. Reports are passed around, so secrets are masked. */
function testArguments(flags: RunFlags): readonly string[] {
  const { workload, time, clients, nodes, n, r, w, nemesis, seed } = flags;
  const values = Object.entries({
    driver: flags.driver === QUORATE ? undefined : flags.driver,
    workload,
    time,
    clients,
    nodes,
    n,
    r,
    w,
    nemesis,
    faults: flags.faults && (flags.faults.join(",") || "none"),
    "fault-seconds": flags.faultSeconds,
    seed,
  });
  return [
    ...values.flatMap(([name, value]) => (value === undefined ? [] : [`--${name}`, `${value}`])),
    ...[...(flags.driverOption ?? [])].flatMap(([name, value]) => [
      "--driver-option",
      `${name}=${/pass|secret|token/i.test(name) ? "***" : hasPassword(value) ? redactUrl(value) : value}`,
    ]),
    ...(flags.asIfStrict === true ? ["--as-if-strict"] : []),
  ];
}

/** The URLs of another store may have passwords. A comma within one does not begin a new URL. */
function endpointsOfOtherStore({ endpoints }: RunFlags): readonly string[] {
  return endpoints
    .split(/,(?=\s*[a-z][\w+.-]*:\/\/)/i)
    .flatMap((part) => (/:\/\/.*@/.test(part) ? [part.trim()] : listOf(part)));
}

function usage(message: string): CliError {
  return new CliError(EXIT.usage, message);
}
