import { Argument, Option, type Command } from "commander";
import { parseEndpoint } from "../../client/endpoints/parse-endpoint.ts";
import { addressText, parseAddress } from "../../core/address.ts";
import { OPTIONS } from "../../core/config/config.ts";
import { CliError, EXIT } from "../exit-code.ts";
import type { KvCommand } from "../kv-command.ts";
import { openClient } from "../open-client.ts";
import type { Output } from "../output/output.ts";
import { shellWord } from "../output/quoting.ts";
import { discoverNodes, LIST_ADVICE } from "../proxy/discover.ts";
import {
  asUsage,
  checkListenHost,
  dnsName,
  listenAddress,
  plainPath,
  requestCount,
  settingsOf,
  UPSTREAM_NAME_DEFAULT,
  type ProxyFlags,
} from "../proxy/flags.ts";
import {
  isOldNginx,
  nameWarnings,
  parseNginxVersion,
  probeDns,
  readHostsFile,
  withHostsEntries,
} from "../proxy/host-names.ts";
import { GENERATORS } from "../proxy/programs.ts";
import { type ProxiedNode, type ProxyName, type ProxySettings } from "../proxy/settings.ts";
import { NODES_MIN, REQUESTS_PER_NODE } from "../proxy/surge-limit.ts";
import { endpointsOf } from "../settings/global-flags.ts";
import type { Shell } from "../shell.ts";

const DISCOVERY_TIMEOUT_MS = 5_000;
const PUBLIC_NAMES_NOTE =
  "If browsers reach this proxy at a public host name and the cluster has no users, list that name in the nodes' --public-names, or they get 403.";

export function addProxyConfig(program: KvCommand, shell: Shell): void {
  program
    .command("proxy-config")
    .addArgument(new Argument("<PROXY>", "the proxy").choices(Object.keys(GENERATORS)))
    .summary("print a configuration for nginx or HAProxy")
    .description(
      "Prints a complete configuration that spreads requests over the nodes in -e, and retries failed ones if safe. " +
        "It contacts a node only with --discover. With https:// endpoints, the proxy uses TLS to the nodes. " +
        "Each FILE is a path on the proxy's machine; kv makes it absolute, but does not read it.",
    )
    .option(
      "--discover",
      "use the nodes of the cluster at -e, except leaving members and coordinator-only nodes of unknown host",
    )
    .addOption(
      new Option(
        "--listen <[HOST:]PORT>",
        "where the proxy listens; required with HOST, unless it serves HTTPS for nodes beyond loopback",
      )
        .argParser(asUsage("--listen", listenAddress))
        .default("8080", "in that case, 8080"),
    )
    .option(
      "--resolver <IP[:PORT],…>",
      'follow the nodes\' host names with these DNS servers; "system": those of this machine',
    )
    .option(
      "--nginx-version <VERSION>",
      "the proxy's version, which matters with --resolver (default: the one installed here, or else a current one)",
      parseNginxVersion,
    )
    .option("--tls-cert <FILE>", "serve HTTPS with this certificate", plainPath)
    .option("--tls-key <FILE>", "nginx only: its key, unless that is in the same file", plainPath)
    .option("--upstream-ca <FILE>", "the CA certificate that verifies the nodes", plainPath)
    .option(
      "--upstream-name <NAME>",
      `a DNS name in every node's certificate (default: ${UPSTREAM_NAME_DEFAULT})`,
      dnsName,
    )
    .option("--upstream-cert <FILE>", "the proxy's client certificate for the nodes", plainPath)
    .option(
      "--upstream-key <FILE>",
      "nginx only: its key, unless that is in the same file",
      plainPath,
    )
    .option(
      "--requests-max <COUNT>",
      `requests in flight beyond which the proxy refuses a surge (default: per node, ${REQUESTS_PER_NODE.nginx} for nginx and ${REQUESTS_PER_NODE.haproxy} for HAProxy, counting at least ${NODES_MIN} nodes)`,
      requestCount,
    )
    .option(
      "--request-timeout-ms <MS>",
      "the nodes' option, if you have raised it",
      asUsage("--request-timeout-ms", OPTIONS.requestTimeoutMs.parse),
    )
    .option(
      "--request-timeout-max-ms <MS>",
      "the nodes' option, if you have raised it",
      asUsage("--request-timeout-max-ms", OPTIONS.requestTimeoutMaxMs.parse),
    )
    .examples(
      "kv proxy-config nginx -e kv1.example.com:7080,kv2.example.com:7080 --resolver system --listen 0.0.0.0:8080 > nginx.conf",
      "kv proxy-config haproxy -e 10.0.0.1:7080 --discover --listen 127.0.0.1:8080 > haproxy.cfg",
      "kv proxy-config nginx -e 10.0.0.1:7080 --listen 8443 --tls-cert site.pem --tls-key site.key",
    )
    .run(async (output, proxy: ProxyName, _flags: unknown, self: Command) => {
      const settings = await proxySettings(proxy, self, output, shell);
      const dns = await probeDns(settings);
      await output.data(GENERATORS[proxy]({ ...settings, failsIpv6: dns.failsIpv6 }));
      for (const warning of nameWarnings(proxy, settings, dns)) await output.warn(warning);
      if (settings.nodes.length === 1) {
        await output.note("The proxy has only one node, so requests fail while that node is down.");
      }
      if (settings.certificate === undefined) await output.note(PUBLIC_NAMES_NOTE);
      return EXIT.ok;
    });
}

async function proxySettings(
  proxy: ProxyName,
  command: Command,
  output: Output,
  shell: Shell,
): Promise<ProxySettings> {
  const flags = command.optsWithGlobals<ProxyFlags>();
  const endpoints = endpointsOf(flags).map(
    asUsage("--endpoints", (text) => new URL(parseEndpoint(text))),
  );
  const settings = settingsOf(proxy, flags, endpoints);
  const listed = endpoints.map(asUsage("--endpoints", nodeOf));
  const nodes = flags.discover === true ? await discover(flags, output, shell) : listed;
  checkDistinct(nodes, flags);
  checkListenHost({ ...settings, nodes });
  const hostsFile = await readHostsFile();
  const versionMatters = proxy === "nginx" && flags.resolver !== undefined;
  return {
    ...settings,
    command: commandLine(command, endpoints),
    nodes: nodes.map((node) => withHostsEntries(node, hostsFile)),
    isOldNginx: versionMatters && (await isOldNginx(flags.nginxVersion, shell.env["PATH"])),
  };
}

function nodeOf({ protocol, hostname, port }: URL): ProxiedNode {
  return { address: parseAddress(`${hostname}:${port || (protocol === "https:" ? 443 : 80)}`) };
}

async function discover(
  flags: ProxyFlags,
  output: Output,
  { signal }: Shell,
): Promise<readonly ProxiedNode[]> {
  await using client = await openClient(flags);
  const options = { timeoutMs: DISCOVERY_TIMEOUT_MS, signal };
  const { nodes, omitted } = await discoverNodes(client, endpointsOf(flags), options);
  if (omitted.length > 0) {
    await output.warn(
      `omitted coordinator-only nodes whose host is unknown: ${omitted.join(", ")}. ${LIST_ADVICE}`,
    );
  }
  return nodes;
}

/** A repeated address would get the retries of its own failures. */
function checkDistinct(nodes: readonly ProxiedNode[], flags: ProxyFlags): void {
  const addresses = nodes.map(({ address }) => addressText(address));
  const repeated = addresses.find((address, at) => addresses.indexOf(address) < at);
  if (repeated === undefined) return;
  const advice = flags.discover === true ? LIST_ADVICE : "List each node once.";
  throw new CliError(EXIT.usage, `several nodes have the address ${repeated}`, advice);
}

/** Names the endpoints even if they came from a variable or a profile, and omits the user's credentials. */
function commandLine(command: Command, endpoints: readonly URL[]): string {
  const flags = command.options.flatMap((option): readonly string[] => {
    const name = option.attributeName();
    if (command.getOptionValueSource(name) !== "cli") return [];
    return [
      `--${option.name()}`,
      ...(option.required ? [String(command.getOptionValue(name))] : []),
    ];
  });
  const origins = endpoints.map(({ origin }) => origin).join();
  return ["kv", command.name(), ...command.args, "-e", origins, ...flags].map(shellWord).join(" ");
}
