// `npm run systemd` runs `kv install` under a real systemd, in an emulated machine without a network device.
// It prints a transcript, and stops at the first unexpected result. See docs/contribute/testing.md.
import { rmSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";
import { CACHE, requireHost } from "./disks.ts";
import { Guest } from "./guest.ts";
import { emptyDisk, programsDisk, systemdSystem } from "./systemd-disks.ts";

/** The guest has no time server. */
const INSTALL = "kv install prod/n1 --skip-check clock";
const PID = "systemctl show quorate --property=MainPID --value";
const SERVED = "openssl s_client -connect 127.0.0.1:7080 2>/dev/null | openssl x509 -noout -serial";
const DATA = "'/srv/disk 2/quorate'";
const POLLS_MAX = 60;

requireHost();
process.umask(0o022);
const scratch = join(CACHE, "systemd-run");
rmSync(scratch, { recursive: true, force: true });
using guest = await Guest.boot(
  systemdSystem(),
  [programsDisk(scratch), emptyDisk(scratch)],
  "systemd",
);

for (const step of [refuse, install, renew, reboot, failToStart, moveData]) {
  console.log(`\n# ${step.name} (at ${Math.round(performance.now() / 1_000)} s)`);
  await step();
}
console.log("\n# Passed");

async function refuse(): Promise<void> {
  const folder = "'/mnt/my programs/lib/node_modules/quorate'";
  await run("systemctl --version | head -1; kv init prod 127.0.0.1");
  await run(`mount -o remount,rw /mnt && chmod -R go= ${folder}`);
  await run("! kv install prod/n1", /not synchronised[^]+cannot run kv/);
  await run(`chmod -R a+rX ${folder}`);
  await run(`${INSTALL} --dry-run && ! id quorate && ! test -e /etc/quorate`);
}

async function install(): Promise<void> {
  await run(INSTALL, /n1 is running/);
  await until("kv status");
  await run("kv put greeting hello");
  await run("ls -ld /etc/quorate /etc/quorate/* /var/lib/quorate");
  await run("systemd-analyze verify --man=no quorate.service", /^$/);
}

async function renew(): Promise<void> {
  const pid = await run(PID);
  await run(INSTALL, /^kv: n1 is running/);
  await run("cp -R prod/n1 old && kv cert renew prod");
  await run(INSTALL, /node\.pem[^]+no restart/);
  await until(`test "$(${SERVED})" = "$(openssl x509 -noout -serial -in prod/n1/node.pem)"`);
  await run("! kv install old --skip-check clock", /older than the installed one/);
  await run(`test $(${PID}) = ${pid}`);
}

async function reboot(): Promise<void> {
  const bootId = "cat /proc/sys/kernel/random/boot_id";
  const before = await run(bootId);
  // The result comes from shell.sh, when it starts again.
  await run("systemctl reboot; sleep infinity");
  await run(`test $(${bootId}) != ${before}`);
  await expectValue();
}

async function failToStart(): Promise<void> {
  await run(
    "systemctl stop quorate; echo KV_SECRET_FORMER_FILE=/missing > /etc/quorate/quorate.env",
  );
  await run(`! ${INSTALL}`, /has exited[^]+\/missing cannot be read/);
  // With one CPU, the node has had no worker so far.
  await run("echo KV_WORKERS=1 > /etc/quorate/quorate.env");
}

async function moveData(): Promise<void> {
  await run(String.raw`printf '%s\n' '/dev/vdc /srv/disk\0402 ext4 noauto' >> /etc/fstab`);
  await run("mkdir '/srv/disk 2' && systemctl daemon-reload && mount /dev/vdc");
  // Follows the advice to move the data, then that to change its owner.
  for (const advice of [/`(mkdir .+)`/, /`(chown .+)`/]) {
    await run(advice.exec(await run(`! ${INSTALL} --data ${DATA}`, advice))?.[1] ?? "false");
  }
  await run(`${INSTALL} --data ${DATA}`);
  // The service mounts its disk.
  await run(
    "systemctl stop quorate '/srv/disk 2' && ! findmnt /dev/vdc && systemctl start quorate",
  );
  await expectValue();
}

async function expectValue(): Promise<void> {
  await until(`${SERVED} 2>/dev/null`);
  await until("kv status");
  await run("kv get greeting", /^hello$/m);
}

async function until(command: string): Promise<void> {
  await run(`for i in $(seq ${POLLS_MAX}); do ${command} && exit; sleep 2; done; false`);
}

/** @returns the command's output. @throws if it fails or its output is unexpected, after printing the node's log. */
async function run(command: string, expected: RegExp = /^/): Promise<string> {
  console.log(`$ ${command}`);
  const { status, output } = await guest.run(command);
  if (output !== "") console.log(output);
  if (status === 0 && expected.test(output)) return output;
  console.log((await guest.run("journalctl -u quorate -n 30")).output);
  throw new Error(`exit code ${status}, expected 0 and ${expected}: ${command}`);
}
