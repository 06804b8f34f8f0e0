import { randomBytes } from "node:crypto";
import { join } from "node:path";
import { messageOf } from "../../core/errors.ts";
import { hasPassword, redactUrl } from "../../core/redact-url.ts";
import type { Driver } from "../../test-bench/workload/driver.ts";
import { checkDriverOptions, loadDriver, QUORATE } from "../../test-bench/drivers/load-driver.ts";
import type { TestFault } from "../../test-bench/nemesis/fault-actions.ts";
import type { RunRecord } from "../../test-bench/run/check-run.ts";
import { timeoutMsOf, type TestOptions } from "../../test-bench/run/run-test.ts";
import { PORTABLE_WORKLOADS, TEST_WORKLOADS } from "../../test-bench/workload/workloads.ts";
import { CliError, EXIT } from "../exit-code.ts";
import {
  connectionArguments,
  kvCommand,
  openNemesis,
  type OpenNemesis,
} from "../nemesis/open-nemesis.ts";
import { credentialsOf } from "../open-client.ts";
import { endpointsOf } from "../settings/global-flags.ts";
import { listOf } from "../settings/table.ts";
import type { Shell } from "../shell.ts";
import type { RunFlags } from "./run-flags.ts";

/** A test whose flags have been checked. Nothing has been written yet. */
export interface Plan {
  readonly driver: Driver;
  readonly endpoints: readonly string[];
  readonly nemesis: OpenNemesis | undefined;
  readonly options: TestOptions;
  readonly run: RunRecord;
}

/** @throws CliError if the flags contradict each other, the driver or the nemesis */
export async function planTest(flags: RunFlags, shell: Shell): Promise<Plan> {
  const workload = TEST_WORKLOADS.get(flags.workload);
  if (workload === undefined) throw usage(`there is no workload '${flags.workload}'`);
  if (!PORTABLE_WORKLOADS.has(workload.name) && flags.driver !== QUORATE) {
    throw usage(
      `the workload ${workload.name} tests Quorate's client, so it needs the driver quorate`,
    );
  }
  const driver = await driverOf(flags);
  const nemesis =
    flags.nemesis === undefined ? undefined : await openNemesis(flags.nemesis, flags, shell);
  const urls = flags.driver === QUORATE ? endpointsOf(flags) : endpointsOfOtherStore(flags);
  // One endpoint is enough to name the whole cluster of `kv dev`.
  const endpoints = urls.length === 1 ? (nemesis?.control.endpoints ?? urls) : urls;
  const id = randomBytes(4).toString("hex");
  const namespace = `kv-test-${id}`;
  const name = `${driver.name.replaceAll(/[^\w-]/g, "_")}-${flags.workload}`;
  const began = new Date().toISOString().slice(0, 19).replaceAll(":", "-");
  const connection = connectionArguments(flags, endpoints.map(redactUrl));
  return {
    driver,
    endpoints,
    nemesis,
    options: {
      workload,
      endpoints,
      seconds: flags.time,
      clients: flags.clients,
      seed: flags.seed,
      faults: faultsOf(flags, nemesis),
      faultSeconds: flags.faultSeconds,
      folder: join(flags.out, `${began}-${name}-${id}`),
    },
    run: {
      name,
      command: kvCommand(["test", "run", ...connection, ...testArguments(flags)]),
      namespace,
      removal:
        flags.driver === QUORATE
          ? kvCommand(["bucket", "rm", namespace, "--yes", ...connection])
          : `delete the keys whose names begin with ${namespace}`,
      heal: nemesis && kvCommand(nemesis.healArguments),
      asIfStrict: flags.asIfStrict === true,
      timeoutMs: timeoutMsOf(workload),
    },
  };
}

async function driverOf(flags: RunFlags): Promise<Driver> {
  const { n, r, w } = flags;
  if (flags.driver !== QUORATE && (n ?? r ?? w) !== undefined) {
    throw usage("--n, --r and --w apply only to the driver quorate; others take --driver-option");
  }
  const credentials = await credentialsOf(flags);
  try {
    const driver = await loadDriver(flags.driver, { credentials, n, r, w });
    checkDriverOptions(driver, flags.driverOption?.keys() ?? []);
    return driver;
  } catch (error) {
    throw usage(messageOf(error));
  }
}

function faultsOf(flags: RunFlags, nemesis: OpenNemesis | undefined): readonly TestFault[] {
  if (flags.faults?.includes("overload") && flags.driver !== QUORATE)
    throw usage("the fault overload needs the driver quorate");
  if (nemesis === undefined) {
    if ((flags.faults ?? flags.faultSeconds) === undefined) return [];
    throw usage("--faults and --fault-seconds need --nemesis");
  }
  const { faults } = nemesis.control;
  const missing = flags.faults?.filter((it) => it !== "overload" && !faults.includes(it)) ?? [];
  if (missing.length === 0) return flags.faults ?? faults;
  throw usage(
    `the nemesis ${flags.nemesis} has no ${missing.join(", ")}, only ${faults.join(", ")}`,
  );
}

/** The flags that determine the test. Reports are passed around, so secrets are masked. */
function testArguments(flags: RunFlags): readonly string[] {
  const { workload, time, clients, n, r, w, nemesis, seed } = flags;
  const values = Object.entries({
    driver: flags.driver === QUORATE ? undefined : flags.driver,
    workload,
    time,
    clients,
    n,
    r,
    w,
    nemesis,
    faults: flags.faults?.join(","),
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
