import { join } from "node:path";
import { addressText } from "../../core/address.ts";
import { OPTIONS, variableOf } from "../../core/config/config.ts";
import { KvError } from "../../core/errors.ts";
import { CliError, EXIT } from "../exit-code.ts";
import { asUsage, timeoutsOf } from "../proxy/flags.ts";
import { findProxy, GENERATORS } from "../proxy/programs.ts";
import type { ProxyName } from "../proxy/settings.ts";
import type { Shell } from "../shell.ts";
import { HOST, type DevNode } from "./dev-node.ts";
import { addressesOf, whyBusy } from "./occupied.ts";

/** From the first node's port to the proxy's, which makes it 8080 by default, as in Compose. */
export const PROXY_PORT_OFFSET = 1_000;

interface ProxyOptions {
  readonly name: ProxyName;
  readonly port: number;
  readonly directory: string;
  readonly verbose: boolean;
}

/** The proxy of a `kv dev` cluster: what to run, where it listens and which files are its own. */
export interface ProxyPlan {
  readonly name: ProxyName;
  readonly program: string;
  readonly url: string;
  readonly config: string;
  /** Its directory also holds the proxy's temporary files and sockets. */
  readonly configFile: string;
  readonly logFile: string;
  readonly verbose: boolean;
}

/** @throws if the proxy is not installed, or its port is taken */
export async function planProxy(
  { name, port, directory, verbose }: ProxyOptions,
  nodes: readonly DevNode[],
  env: Shell["env"],
): Promise<ProxyPlan> {
  const program = await findProxy(name, env["PATH"]);
  if (program === undefined) {
    throw new CliError(
      EXIT.usage,
      `--proxy: ${name} is not installed, or not on PATH`,
      `Install it (\`sudo apt-get install ${name}\` or \`brew install ${name}\`), or omit --proxy.`,
    );
  }
  const listen = { host: HOST, port };
  const busy = addressesOf(nodes).some((address) => address.port === port)
    ? `${addressText(listen)}: a node needs that port`
    : await whyBusy([listen]);
  if (busy !== undefined) {
    throw new KvError(
      "address-in-use",
      `${name} cannot listen on ${busy}; choose another --proxy-port`,
    );
  }
  return {
    name,
    program,
    url: `http://${addressText(listen)}`,
    config: configOf(name, addressText(listen), nodes, env),
    configFile: join(directory, name, `${name}.conf`),
    logFile: join(directory, `${name}.log`),
    verbose,
  };
}

function configOf(
  name: ProxyName,
  listen: string,
  nodes: readonly DevNode[],
  env: Shell["env"],
): string {
  // The nodes inherit these variables, and the proxy must wait longer than they do.
  const inherited = (option: "requestTimeoutMs" | "requestTimeoutMaxMs"): number => {
    const text = env[variableOf(option)];
    return text ? asUsage(variableOf(option), OPTIONS[option].parse)(text) : 0;
  };
  return GENERATORS[name]({
    command: `kv proxy-config ${name} -e ${nodes.map(({ url }) => url).join()} --listen ${listen}`,
    nodes: nodes.map((node) => ({ address: node.listen })),
    listen,
    ...timeoutsOf({
      requestTimeoutMs: inherited("requestTimeoutMs"),
      requestTimeoutMaxMs: inherited("requestTimeoutMaxMs"),
    }),
  });
}
