import { InvalidArgumentError, type Command } from "commander";
import { devNetworkText, type NetworkChange } from "../../core/membership/dev-network.ts";
import { DEV_ACTIONS, type DevAction, type DevNodeView } from "../../ports/dev-nodes.ts";
import type { DevClient, DevStatus } from "../../test-bench/nemesis/dev-client.ts";
import { messageOf } from "../../core/errors.ts";
import { CliError, EXIT } from "../exit-code.ts";
import type { KvCommand } from "../kv-command.ts";
import { credentialsOf } from "../open-client.ts";
import type { Output } from "../output/output.ts";
import { endpointsOf, type GlobalFlags } from "../settings/global-flags.ts";
import { listOf } from "../settings/table.ts";

const NODE_COMMANDS: Readonly<
  Record<DevAction, { summary: string; description: string; done: string }>
> = {
  kill: {
    summary: "kill a node",
    description: "Kills a node with SIGKILL, as in a crash.",
    done: "stopped",
  },
  pause: {
    summary: "pause a node",
    description: "Suspends a node with SIGSTOP, like a hung machine.",
    done: "paused",
  },
  resume: {
    summary: "resume a paused node",
    description: "Lets a paused node continue.",
    done: "running",
  },
  start: {
    summary: "start a stopped node",
    description:
      "Starts a stopped node on its data, and waits up to 60 s until it accepts requests.",
    done: "running",
  },
};

/** The commands below `kv dev`, which inject faults into a running one. */
export function addDevFaults(dev: KvCommand): void {
  subcommand(dev, "partition")
    .argument("<GROUP...>", "node ids, separated by commas", withGroup)
    .summary("split the network into groups")
    .description(
      "Splits the network of a running kv dev, and replaces any earlier cuts. Two nodes reach each other only if they " +
        "share a group. The nodes that you do not name form one more group. Clients still reach every node.",
    )
    .examples(
      "kv dev partition n1 n2,n3",
      "kv dev partition n1,n2 n2,n3   # a bridge: only n2 reaches both",
    )
    .run((output, groups: string[][], _flags: unknown, self: Command) =>
      changeNetwork({ action: "partition", groups }, self, output),
    );
  subcommand(dev, "isolate")
    .argument("<NODE>", "the node")
    .summary("partition one node from all others")
    .description("Cuts all links of one node, in both directions. Earlier cuts stay.")
    .examples("kv dev isolate n3")
    .run((output, node: string, _flags: unknown, self: Command) =>
      changeNetwork({ action: "isolate", node }, self, output),
    );
  subcommand(dev, "cut")
    .argument("<FROM>", "the node that sends")
    .argument("<TO>", "the node that no longer receives from it")
    .summary("cut one direction of one link")
    .description(
      "Cuts one direction of one link. Earlier cuts stay. As with TCP, no new connection opens in either direction.",
    )
    .examples("kv dev cut n1 n2")
    .run((output, from: string, to: string, _flags: unknown, self: Command) =>
      changeNetwork({ action: "cut", links: [{ from, to }] }, self, output),
    );
  subcommand(dev, "heal")
    .summary("restore all links")
    .description(
      "Restores all links, and waits up to 3 s until the running members have reconnected.",
    )
    .option(
      "--no-repair",
      "pause hints and anti-entropy until the next heal, to observe read repair",
    )
    .examples("kv dev heal", "kv dev heal --no-repair")
    .run((output, { repair }: { readonly repair: boolean }, self: Command) =>
      changeNetwork({ action: "heal", repair }, self, output),
    );
  for (const action of DEV_ACTIONS) {
    const { summary, description, done } = NODE_COMMANDS[action];
    subcommand(dev, action)
      .argument("<NODE>", "the node")
      .summary(summary)
      .description(description)
      .examples(`kv dev ${action} n3`)
      .run((output, node: string, _flags: unknown, self: Command) =>
        withDev(self, async (client, { nodes }) => {
          await client.act((await client.statusBeside(node, nodes)).endpoint, node, action);
          await (output.forPrograms
            ? output.json({ node, action })
            : output.data(`${node} is ${done}\n`));
        }),
      );
  }
}

/** Its help leaves out the options of `kv dev` itself, which start a cluster. */
function subcommand(dev: KvCommand, name: string): KvCommand {
  const global = dev.createHelp().visibleGlobalOptions(dev);
  return dev
    .command(name)
    .configureHelp({ ...dev.configureHelp(), visibleGlobalOptions: () => global });
}

function withGroup(text: string, earlier: string[][] = []): string[][] {
  const group = [...listOf(text)];
  if (group.length === 0) throw new InvalidArgumentError("It must name a node.");
  return [...earlier, group];
}

function changeNetwork(change: NetworkChange, command: Command, output: Output): Promise<number> {
  return withDev(command, async (client, { endpoint, nodes }) => {
    const network = await client.changeNetwork(endpoint, change);
    const ids = nodes.map(({ node }) => node);
    await (output.forPrograms
      ? output.json(network)
      : output.data(`${devNetworkText(network, ids)}\n`));
  });
}

/** @returns the exit code */
async function withDev(
  command: Command,
  use: (client: DevClient, status: DevStatus & { nodes: readonly DevNodeView[] }) => Promise<void>,
): Promise<number> {
  const { parent } = command;
  const typed = parent?.options.find(
    (it) => parent.getOptionValueSource(it.attributeName()) === "cli",
  );
  if (typed !== undefined) {
    throw new CliError(
      EXIT.usage,
      `${typed.long} is for starting a cluster, not for \`kv dev ${command.name()}\``,
      "Select a running cluster with --endpoints and the URL of any of its nodes.",
    );
  }
  const flags = command.optsWithGlobals<GlobalFlags>();
  const endpoints = endpointsOf(flags);
  const { DevClient } = await import("../../test-bench/nemesis/dev-client.ts");
  const { asCliError } = await import("../nemesis/open-nemesis.ts");
  const client = new DevClient((await credentialsOf(flags)).token);
  const { nodes, ...status } = await client.status(endpoints).catch((error: unknown) => {
    const advice = "Start `kv dev`, or give the URL of one of its running nodes with --endpoints.";
    throw new CliError(EXIT.unreachable, messageOf(error), advice);
  });
  if (nodes === null) {
    throw new CliError(
      EXIT.usage,
      `\`kv dev\` did not start ${status.endpoint}, so that node cannot inject faults`,
      "For another cluster, see docs/operate/testing.md#inject-faults",
    );
  }
  await use(client, { ...status, nodes }).catch((error: unknown) => {
    throw asCliError(error);
  });
  return EXIT.ok;
}
