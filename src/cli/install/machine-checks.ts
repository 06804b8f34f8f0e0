// Whether this machine can run the node. Each check yields its problems, with advice.
import { lookup } from "node:dns/promises";
import { existsSync } from "node:fs";
import { createServer } from "node:net";
import { dirname, join } from "node:path";
import type { Address } from "../../core/address.ts";
import { KvError } from "../../core/errors.ts";
import { hasErrno } from "../../node/io/files/has-errno.ts";
import { closeServer, listen } from "../../node/io/listen.ts";
import { shellWord } from "../output/quoting.ts";
import type { Installation } from "./installation.ts";
import type { Account } from "./machine.ts";
import { ENV_FILE, pathProblem, SERVICE } from "./unit.ts";

/** The first that knows every directive of the sandbox. */
const SYSTEMD_MIN = 247;
/** Has the rights that the account will have once it is created. */
const NOBODY: Account = { uid: 65_534, gid: 65_534 };

export async function* checkSystemd({ machine, source }: Installation): AsyncGenerator<string> {
  const { ok, text } = await machine.run(["systemctl", "show", "--property=Version", "--value"]);
  const advice = `Run \`kv serve ${shellWord(source)}\` under a supervisor instead.`;
  if (!ok || text === "") yield `This machine does not run systemd. ${advice}`;
  else if (Number(/\d+/.exec(text)?.[0]) < SYSTEMD_MIN)
    yield `systemd ${text} is older than ${SYSTEMD_MIN}. ${advice}`;
}

export async function* checkAddress({
  bundle: { id, host },
}: Installation): AsyncGenerator<string> {
  const found = await lookup(host, { all: true }).catch(() => []);
  for (const { address } of found) {
    if ((await listenError({ host: address, port: 0 })) === undefined) return;
  }
  yield found.length === 0
    ? `The host name of ${id}, ${host}, does not resolve. Add it to DNS or /etc/hosts.`
    : `The bundle is for ${id} at ${host}, which is not an address of this machine. Use this machine's bundle.`;
}

export async function* checkPorts({ config, isRunning }: Installation): AsyncGenerator<string> {
  if (isRunning) return;
  const peer = config.role === "member" ? { KV_PEER_LISTEN: config.peerListen } : {};
  for (const [variable, address] of Object.entries({ KV_LISTEN: config.listen, ...peer })) {
    const error = await listenError(address);
    if (error?.code === "address-in-use")
      yield `A port is taken: ${error.message}. \`ss -tanp 'sport = ${address.port}'\` names the process.`;
    // Without root, as in a dry run, only the service may use a port below 1024.
    else if (error !== undefined && !hasErrno(error.cause, "EACCES"))
      yield `The node ${error.message}. Behind NAT, set ${variable}=0.0.0.0:${address.port} in ${ENV_FILE}.`;
  }
}

export async function* checkAccess(installation: Installation): AsyncGenerator<string> {
  const { machine, data, searchPath, account = NOBODY } = installation;
  const { nodeProgram, packageFolder } = machine;
  const asService = { ...(machine.isSuperuser && account), env: { PATH: searchPath } };
  const [ofNode, ofPackage] = [nodeProgram, packageFolder].map(pathProblem);
  if (ofNode !== undefined)
    yield `${ofNode}. Install Node.js for all users, such as in /usr/local.`;
  if (ofPackage !== undefined) yield `${ofPackage}. Install Quorate in /usr/local or /opt.`;
  if ((ofNode ?? ofPackage) === undefined) {
    const { ok, text } = await machine.run([join(packageFolder, "kv"), "--version"], asService);
    const reason = /^\w*Error.*/m.exec(text)?.[0] ?? text.split("\n")[0];
    const chmod = `chmod -R a+rX ${[packageFolder, nodeProgram].map(shellWord).join(" ")}`;
    if (!ok)
      yield `The service's account cannot run kv (${reason}). Run \`${chmod}\`, and \`chmod a+x\` on their parent directories.`;
  }
  if (data === undefined) return;
  let parent = dirname(join(machine.root, data));
  while (!existsSync(parent)) parent = dirname(parent);
  if (pathProblem(data) !== undefined) yield `${pathProblem(data)}. Choose another --data.`;
  else if (!(await machine.run(["test", "-x", parent], asService)).ok)
    yield `The service's account cannot enter ${parent}. Run \`chmod a+x\` on it and its parents.`;
}

/** `adduser --system`, for example, puts all of its accounts into one group. */
export async function* checkGroup({ machine }: Installation): AsyncGenerator<string> {
  const { ok, text } = await machine.run(["id", "-gn", SERVICE]);
  if (ok && text !== SERVICE)
    yield `The account ${SERVICE} has the group ${text}, whose members could read the secrets. Run \`groupadd -rf ${SERVICE} && usermod -g ${SERVICE} ${SERVICE}\`.`;
}

export async function* checkClock({ machine }: Installation): AsyncGenerator<string> {
  const { ok, text } = await machine.run([
    "timedatectl",
    "show",
    "-p",
    "NTPSynchronized",
    "--value",
  ]);
  if (!ok)
    yield `timedatectl cannot tell whether the clock is synchronised: ${text.split("\n")[0]}`;
  else if (text !== "yes")
    yield "The clock is not synchronised. Install chrony or run `timedatectl set-ntp true`, and wait a minute.";
}

async function listenError(address: Address): Promise<KvError | undefined> {
  // The other members may be trying to connect already, and an open connection would block the close.
  const server = createServer((socket) => socket.destroy());
  try {
    await listen(server, address);
  } catch (error) {
    if (error instanceof KvError) return error;
    throw error;
  }
  await closeServer(server);
  return undefined;
}
