import type { Command } from "commander";
import { KvError } from "../../core/errors.ts";
import { RELEASE_WITHOUT_NODE_INFO } from "../../core/releases/release.ts";
import { CliError, EXIT } from "../exit-code.ts";
import { sentChange } from "../interrupted-change.ts";
import { openClient } from "../open-client.ts";
import { endpointsOf, type GlobalFlags } from "../settings/global-flags.ts";
import { addTimeout } from "../key-options.ts";
import type { KvCommand } from "../kv-command.ts";
import { queryStatuses } from "../status/wait-for-rebalance.ts";
import type { Output } from "../output/output.ts";
import { explicitTimeout } from "../settings/apply.ts";
import type { Shell } from "../shell.ts";
import {
  rollbackTargetOf,
  timeText,
  upgradeOf,
  rollbackAdvice,
  type Upgrade,
} from "../../health/upgrade.ts";

interface FinaliseFlags extends GlobalFlags {
  readonly yes?: boolean;
}

export function addUpgradeCommands(program: KvCommand, shell: Shell): void {
  const group = program
    .command("upgrade")
    .summary("monitor and finalise a rolling upgrade")
    .description(
      "For operators: nodes of consecutive releases work in one cluster, so each node is upgraded by a restart. " +
        "Until the upgrade is final, any node can roll back.",
    )
    .examples("kv upgrade status", "kv upgrade finalise --yes");
  addStatus(group, shell);
  addFinalise(group, shell);
}

function addStatus(group: KvCommand, shell: Shell): void {
  group
    .command("status")
    .summary("show which release each node runs")
    .description(
      "Shows which release each member runs and since when, what the upgrade waits for, and the time of its " +
        "automatic finalisation, if one is scheduled.",
    )
    .examples("kv upgrade status", "kv upgrade status -o json")
    .run(async (output, _flags: unknown, self: Command) => {
      const upgrade = await find(self.optsWithGlobals<GlobalFlags>(), shell);
      await show(output, upgrade);
      return EXIT.ok;
    });
}

function addFinalise(group: KvCommand, shell: Shell): void {
  const command = group
    .command("finalise")
    .summary("finalise the upgrade, which rules out a rollback")
    .description(
      "Makes an upgrade final now. All members must be up and run the new release, with no rebalance in progress. " +
        "From then on they may store formats that earlier releases cannot read.",
    )
    .option("--yes", "confirm that no node will need to roll back")
    .examples("kv upgrade finalise --yes");
  addTimeout(command);
  command.run(async (output, _flags: unknown, self: Command) => {
    const flags = self.optsWithGlobals<FinaliseFlags>();
    const { status, endpoint } = await find(flags, shell);
    if (status === undefined || endpoint === undefined) {
      const advice = "Upgrade the nodes first, one after the other.";
      throw new CliError(EXIT.conflict, "the nodes that responded report no upgrade", advice);
    }
    const { release, awaited, final } = status;
    if (awaited !== null) throw new KvError("upgrade-incomplete", awaited);
    if (flags.yes !== true && final !== release) {
      const what = `this makes the upgrade to ${release} final: no node can roll back to ${rollbackTargetOf(status)}, nor can its data be used with it`;
      throw new CliError(EXIT.usage, what, "To confirm, add --yes.");
    }
    // The other endpoints may run a release that does not have this route.
    await using client = await openClient({ ...flags, endpoints: endpoint });
    const options = { timeoutMs: explicitTimeout(self), signal: shell.signal };
    await sentChange(client.admin.finaliseUpgrade(release, options), "kv upgrade status");
    await output.note(`the upgrade to ${release} is final`);
    return EXIT.ok;
  });
}

interface Found extends Upgrade {
  /** The endpoint of a node that reports the upgrade status. */
  readonly endpoint: string | undefined;
}

async function find(flags: GlobalFlags, shell: Shell): Promise<Found> {
  await using client = await openClient(flags);
  const endpoints = endpointsOf(flags);
  const requests = endpoints.map((endpoint) => queryStatuses(client, [endpoint], shell.signal));
  const found = (await Promise.all(requests)).map(([status]) => status);
  const statuses = found.flatMap((status) => status ?? []);
  if (statuses.length === 0) {
    throw new CliError(EXIT.unreachable, "no node responded", "`kv status` shows why.");
  }
  const upgrade = upgradeOf(statuses);
  const at = found.findIndex((status) => status?.upgrade === upgrade.status);
  return { ...upgrade, endpoint: upgrade.status && endpoints[at] };
}

async function show(output: Output, { members, status }: Upgrade): Promise<void> {
  await output.list({ ...status, members }, members, async () => {
    const rows = members.map(({ id, release, reached, since }) => [
      id,
      release ?? (reached ? "unknown" : "not connected"),
      since === null ? "-" : timeText(since),
    ]);
    await output.table(["MEMBER", "RELEASE", "SINCE"], rows);
    await output.data(`\n${stateText(status)}\n`);
  });
}

function stateText(status: Upgrade["status"]): string {
  if (status === undefined) {
    return `The nodes that responded run ${RELEASE_WITHOUT_NODE_INFO} and report no upgrade.`;
  }
  const { release, final, awaited } = status;
  if (awaited !== null) return `The upgrade to ${release} cannot become final yet: ${awaited}.`;
  return final === release
    ? `Release ${release} is final: no node can roll back to an earlier one.`
    : `All members run ${release}. ${rollbackAdvice(status)}`;
}
