// `npm run compose` runs docker-compose.yml on a real Docker engine, in an emulated machine without a network device.
// It prints a transcript, and stops at the first command that fails. See docs/contribute/testing.md.
import { readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";
import { PROJECT } from "../support/project.ts";
import { CACHE, checkoutDisk, requireHost, system } from "./disks.ts";
import { Guest } from "./guest.ts";
import { imagesDisk, importCommands } from "./stand-ins.ts";

const POLLS_MAX = 30;
const WRITES = 20;
const NODES = ["kv1", "kv2", "kv3"];
const KEYS_URL = "http://127.0.0.1:8080/v1/kv/default";
const CURL = "curl --silent --show-error --fail-with-body";
const UP = "docker compose --progress quiet up --detach";
/** A node's health check starts Node.js. Three of them every 5 s would take most of the slow CPU, and time out. */
const SLOW_CHECK =
  "{healthcheck: {interval: 5m, timeout: 1m, start_period: 5m, start_interval: 5s}}";

requireHost("micromamba");
// The guest's files get the modes that packages and images normally have.
process.umask(0o022);
const scratch = join(CACHE, "run");
rmSync(scratch, { recursive: true, force: true });
using guest = await Guest.boot(system(), [imagesDisk(), checkoutDisk(scratch)]);
/** The prefixes of the keys that have been written. */
const written: string[] = [];

for (const step of [prepare, start, killAndRecreate, startWithoutNode, downAndUp, rollingRestart]) {
  await step();
}
heading("Passed");

async function prepare(): Promise<void> {
  heading("Import the stand-in images, and copy the checkout");
  await until("docker version --format 'Docker {{.Server.Version}}'");
  for (const command of importCommands()) await run(`${command} >/dev/null`);
  await run("docker compose version; nproc; id; umask; ls /sys/class/net");
  await run("cp -R /mnt/checkout/. .; ls -l kv nginx.conf");
  const services = NODES.map((node) => `${node}: ${SLOW_CHECK}`).join(", ");
  await run(`echo 'services: {${services}}' > docker-compose.override.yml`);
}

async function start(): Promise<void> {
  heading("Follow the header of docker-compose.yml");
  await run('echo "KV_SECRET=$(openssl rand -hex 32)" > .env');
  await run(`${UP} --build --wait`);
  await run("docker compose ps --format '{{.Service}}: {{.Status}}'");
  await run("docker compose exec kv1 sh -c 'id; node --version; cat /sys/fs/cgroup/cpu.max'");
  await run("docker compose exec nginx nginx -v");
  await expectHealthy();
  await writeAndRead("first");
  const query = "--data-urlencode 'query=sum(up{job=\"quorate\"})'";
  await until(`${CURL} ${query} http://127.0.0.1:9090/api/v1/query | grep '"3"'`);
}

async function killAndRecreate(): Promise<void> {
  heading("Kill a node");
  const [, before = ""] = await addresses();
  await run("docker compose --progress quiet kill kv2");
  await writeAndRead("killed");

  heading("Re-create it at another address, while another container has its old one");
  const sleeper = "--entrypoint sleep quorate-nginx 1d";
  await run(`docker run --detach --name squatter --network quorate_kv ${sleeper} >/dev/null`);
  await run(`${UP} --no-deps --force-recreate --wait kv2`);
  const [, after = ""] = await addresses();
  if (after === before) throw new Error(`kv2 is still at ${before}`);
  await expectHealthy();
  await expectTraffic(after);
  await run("docker rm --force squatter");
}

async function startWithoutNode(): Promise<void> {
  heading("Start nginx while a node is absent");
  await run("docker compose --progress quiet rm --stop --force kv3");
  await run(`${UP} --no-deps --force-recreate --wait nginx`);
  await writeAndRead("absent");
  await run(`${UP} --no-deps --wait kv3`);
  await expectHealthy();
  await expectTraffic((await addresses())[2] ?? "");
}

async function downAndUp(): Promise<void> {
  heading("Take it down and up with its volumes, and give each node another's address");
  await run("docker compose --progress quiet down");
  // Docker would otherwise pick another subnet each time.
  const networks = "networks: {kv: {ipam: {config: [{subnet: 172.21.0.0/16}]}}}";
  await run(`echo '${networks}' >> docker-compose.override.yml`);
  await run(`for node in kv1 kv2 kv3; do ${UP} $node; done; ${UP} --wait`);
  const before = await addresses();
  await expectHealthy();
  await writeAndRead("up");
  await run("docker compose --progress quiet down");
  await run(`for node in kv2 kv3 kv1; do ${UP} $node; done; ${UP} --wait`);
  const after = await addresses();
  if (after.some((address, at) => address !== before[(at + 2) % NODES.length])) {
    throw new Error("the nodes did not swap their addresses");
  }
  await expectHealthy();
  await writeAndRead("swapped");
}

async function rollingRestart(): Promise<void> {
  heading("The rolling restart of docs/operate/upgrade.md");
  const page = readFileSync(join(PROJECT, "docs/operate/upgrade.md"), "utf8");
  const commands = /### With Docker Compose[^]+?```sh\n([^]+?)\n```/.exec(page)?.[1];
  if (commands === undefined) throw new Error("the page has no commands for Compose");
  await run(`export COMPOSE_PROGRESS=quiet; ${commands}`);
  await expectHealthy();
  await writeAndRead("restarted");
}

/** Writes new keys through nginx, then reads all keys so far. curl does not retry, so every request must succeed. */
async function writeAndRead(prefix: string): Promise<void> {
  written.push(prefix);
  await run(
    `${CURL} --fail-early -X PUT -d ${prefix} '${KEYS_URL}/${prefix}-[1-${WRITES}]' >/dev/null`,
  );
  const keys = `{${written.join()}}-[1-${WRITES}]`;
  const counts = await run(`${CURL} -w '\\n' '${KEYS_URL}/${keys}' | uniq -c | xargs`);
  const expected = written.map((value) => `${WRITES} ${value}`).join(" ");
  if (counts !== expected) throw new Error(`expected to read ${expected}`);
}

function expectHealthy(): Promise<void> {
  return until(
    `docker compose exec kv1 kv status -e ${NODES.map((node) => `${node}:7080`).join()}`,
  );
}

/** Waits until nginx's access log shows a response from the node at `address`. */
function expectTraffic(address: string): Promise<void> {
  const reads = `${CURL} '${KEYS_URL}/first-[1-${WRITES}]' >/dev/null`;
  const served = `"upstream_addr":"${address}:7080","upstream_status":"200"`;
  return until(`${reads} && docker compose logs --tail ${WRITES} nginx | grep -c '${served}'`);
}

async function addresses(): Promise<readonly string[]> {
  const containers = NODES.map((node) => `quorate-${node}-1`).join(" ");
  const format = "{{.NetworkSettings.Networks.quorate_kv.IPAddress}}";
  return (await run(`docker inspect --format '${format}' ${containers} | xargs`)).split(" ");
}

/** Repeats a command until it succeeds, and prints the last attempt. */
async function until(command: string): Promise<void> {
  await run(command, POLLS_MAX);
}

/** @returns the command's output. @throws if it fails, after printing the end of the containers' logs. */
async function run(command: string, attemptsMax: number = 1): Promise<string> {
  console.log(`$ ${command}`);
  let { status, output } = await guest.run(command);
  for (let attempt = 2; status !== 0 && attempt <= attemptsMax; attempt += 1) {
    ({ status, output } = await guest.run(`sleep 2; ${command}`));
  }
  if (output !== "") console.log(output);
  if (status === 0) return output;
  console.log((await guest.run("docker compose ps --all; docker compose logs --tail 30")).output);
  throw new Error(`exit code ${status}: ${command}`);
}

function heading(text: string): void {
  console.log(`\n# ${text} (at ${Math.round(performance.now() / 1_000)} s)`);
}
