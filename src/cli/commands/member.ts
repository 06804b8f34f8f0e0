import type { Command } from "commander";
import type { Member } from "../../core/layout/member.ts";
import { CliError, EXIT } from "../exit-code.ts";
import { openClient } from "../open-client.ts";
import { addTimeout, wholeNumber } from "../key-options.ts";
import type { KvCommand } from "../kv-command.ts";
import { nodeId, nodeIds, peer, weight, zone } from "../member/arguments.ts";
import { changeMembers } from "../member/change.ts";
import { okToStop, STOP_WAIT_MS, type StopFlags } from "../member/ok-to-stop.ts";
import { showMembers } from "../member/show.ts";
import type { Shell } from "../shell.ts";
import { makePlan, type PlanFlags, type ChangeFlags } from "../plan/make.ts";
import { addPlanOptions, planFlags } from "../plan/options.ts";

interface RemoveFlags extends PlanFlags {
  readonly dead?: boolean;
  readonly acceptDataLoss?: boolean;
}

interface SetFlags extends PlanFlags {
  readonly zone?: string | null;
  readonly weight?: number;
}

export function addMemberCommands(program: KvCommand, shell: Shell): void {
  const group = program
    .command("member")
    .summary("list, add, move and remove the nodes of the cluster")
    .description(
      "For operators: the members of the cluster. Membership changes need no downtime. `kv plan make` combines " +
        "several changes in one rebalance.",
    )
    .examples("kv member ls", "kv member add n4=10.0.0.4:7180 --wait");
  addList(group, shell);
  addAdd(group, shell);
  addSet(group, shell);
  addRemove(group, shell);
  addOkToStop(group, shell);
}

function addList(group: KvCommand, shell: Shell): void {
  const command = group
    .command("ls")
    .summary("list all members")
    .description("Lists all members, including those joining or leaving.")
    .examples("kv member ls", "kv member ls -o jsonl              # one line of JSON per member");
  addTimeout(command);
  command.run(async (output, _flags: unknown, self: Command) => {
    const flags = self.optsWithGlobals<ChangeFlags>();
    await using client = await openClient(flags);
    const list = await client.admin.members({ timeoutMs: flags.timeout, signal: shell.signal });
    await showMembers(output, list);
    return EXIT.ok;
  });
}

function addAdd(group: KvCommand, shell: Shell): void {
  const command = group
    .command("add")
    .argument("<ID[@ZONE]=HOST:PORT>", "the node and its peer port, as in --peers", peer)
    .summary("add a node that is already running")
    .description(
      "Adds a node. Start it first, with a --peers list that names all members and the node itself. It " +
        "becomes a member once its share of the keys has been copied to it. Adding a member that is " +
        "being decommissioned cancels its removal.",
    )
    .option(
      "--weight <NUMBER>",
      "its share of the keys, relative to the other members (default 1 for a new node)",
      weight,
    )
    .examples(
      "kv member add n4=10.0.0.4:7180 --dry-run",
      "kv member add n4@b=10.0.0.4:7180 --weight 2 --wait",
    );
  addChangeOptions(command);
  command.run((output, spec: Member, _flags: unknown, self: Command) => {
    const flags = planFlags<ChangeFlags & { readonly weight?: number }>(self);
    const member = { ...spec, weight: flags.weight };
    return changeMembers({ kind: "add-member", member }, { flags, output, shell });
  });
}

function addSet(group: KvCommand, shell: Shell): void {
  const command = group
    .command("set")
    .argument("<ID>", "the node", nodeId)
    .summary("change the zone or the weight of a node")
    .description(
      "Changes a node's zone or its share of the keys. The replicas of a key are spread across as many zones as " +
        "possible; weights apply within that constraint.",
    )
    .option("--zone <ZONE>", "its zone; none removes it", zone)
    .option("--weight <NUMBER>", "its share of the keys, relative to the other members", weight)
    .examples("kv member set n3 --zone b --weight 2 --dry-run", "kv member set n3 --zone none");
  addChangeOptions(command);
  command.run((output, id: Member["id"], _flags: unknown, self: Command) => {
    const flags = planFlags<SetFlags>(self);
    if (flags.zone === undefined && flags.weight === undefined) {
      throw new CliError(EXIT.usage, "nothing to change", "Give --zone, --weight or both.");
    }
    const adjust = [{ id, zone: flags.zone, weight: flags.weight }];
    return makePlan({ adjust }, { flags, output, shell });
  });
}

function addRemove(group: KvCommand, shell: Shell): void {
  const command = group
    .command("rm")
    .argument("<ID...>", "the node, or several", nodeIds)
    .summary("decommission nodes, or remove dead ones")
    .description(
      "Decommissions nodes: the other members first copy their keys. The nodes then accept no requests and " +
        "can be stopped; they cannot be started from their data directories again. For a node that is " +
        "joining, this cancels the join. With --dead, the cluster does not wait for the nodes.",
    )
    .option(
      "--dead",
      "the nodes are permanently lost: copy from the other replicas without waiting for them",
    )
    .examples(
      "kv member rm n1 --dry-run",
      "kv member rm n1 --yes --wait",
      "kv member rm n4 n5 --dead --yes",
    );
  addPlanOptions(command);
  command.run((output, ids: readonly Member["id"][], _flags: unknown, self: Command) => {
    const flags = planFlags<RemoveFlags>(self);
    const { acceptDataLoss, dead = false } = flags;
    if (acceptDataLoss === true && !dead) {
      throw new CliError(
        EXIT.usage,
        "--accept-data-loss is for nodes that are dead",
        "Add --dead.",
      );
    }
    const [id, ...others] = ids;
    if (dead || id === undefined || others.length > 0) {
      const spec = dead ? { dead: ids, acceptDataLoss } : { leave: ids };
      return makePlan(spec, { flags, output, shell });
    }
    if (flags.yes !== true && flags.dryRun !== true) {
      const advice = "To confirm, add --yes; --dry-run shows what would move.";
      throw new CliError(EXIT.usage, `this removes ${id} from the cluster`, advice);
    }
    return changeMembers({ kind: "remove-member", id }, { flags, output, shell });
  });
}

function addOkToStop(group: KvCommand, { signal }: Shell): void {
  group
    .command("ok-to-stop")
    .argument("<ID...>", "the node, or several that would be down together", nodeIds)
    .summary("check whether a node can be stopped without failing requests")
    .description(
      "Checks that every bucket stays available without these nodes, and that they could rejoin. It reserves " +
        "nothing, so run one restart at a time. Exit code 0: ok. 9: not now. 4: a bucket cannot spare them even in " +
        "a healthy cluster.",
    )
    .option("--wait", "repeat the check while the result is 9, until --timeout has passed")
    .option("--timeout <MS>", `how long --wait waits (default ${STOP_WAIT_MS})`, wholeNumber)
    .option(
      "--accept-downtime",
      "let requests fail in buckets that cannot spare the node, if all other members are healthy",
    )
    .option("--ignore-files", "skip the check of the files, if the next start uses others")
    .examples(
      "kv member ok-to-stop n3 --wait && systemctl restart quorate",
      "kv member ok-to-stop n1 n4         # a whole zone",
    )
    .run((output, ids: readonly string[], _flags: unknown, self: Command) =>
      okToStop([...new Set(ids)], { flags: planFlags<StopFlags>(self), output, signal }),
    );
}

function addChangeOptions(command: KvCommand): KvCommand {
  return addTimeout(command)
    .option(
      "--dry-run",
      "change nothing; print how many partitions would be copied to which member",
    )
    .option(
      "--wait",
      "wait until everything is copied and the change is complete, or until --timeout has passed",
    );
}
