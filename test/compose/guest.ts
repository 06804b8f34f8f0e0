import { spawn, type ChildProcessByStdio } from "node:child_process";
import { once } from "node:events";
import { join } from "node:path";
import { createInterface } from "node:readline";
import type { Readable, Writable } from "node:stream";
import { CACHE } from "./disks.ts";

export interface Result {
  readonly status: number;
  /** Standard output and standard error. */
  readonly output: string;
}

const CONSOLE_LOG = join(CACHE, "console.log");
/** Only ends a hang. */
const LIFETIME_MS = 3 * 3_600_000;
/** Without address randomisation, QEMU can reuse the code that it translated for an earlier process. */
const KERNEL_FLAGS = "root=/dev/vda rw console=ttyS0 mitigations=off norandmaps";
/** The flags for each first process. Only the guest with systemd survives a reboot. */
const INITS = {
  script: ["-no-reboot", "-append", `${KERNEL_FLAGS} panic=-1 init=/usr/bin/tini -- /init.sh`],
  systemd: ["-append", KERNEL_FLAGS],
};

/** An emulated machine with one CPU and no network device. Its disks are left unchanged. */
export class Guest implements Disposable {
  readonly #qemu: ChildProcessByStdio<Writable, Readable, null>;
  readonly #lines: AsyncIterator<string>;

  private constructor(qemu: ChildProcessByStdio<Writable, Readable, null>) {
    this.#qemu = qemu;
    this.#lines = createInterface({ input: qemu.stdout })[Symbol.asyncIterator]();
  }

  /** `system` is the folder with the kernel and the root disk. The guest mounts the other `disks`. */
  static async boot(
    system: string,
    disks: readonly string[],
    init: keyof typeof INITS = "script",
  ): Promise<Guest> {
    const drives = [join(system, "disk"), ...disks].map((disk) => [
      "-drive",
      `file=${disk.replaceAll(",", ",,")},format=raw,if=virtio,cache=unsafe,snapshot=on`,
    ]);
    const flags = [
      ["-nodefaults", "-display", "none", "-nic", "none"],
      ["-accel", "tcg", "-cpu", "Nehalem", "-smp", "1", "-m", "4G", "-device", "virtio-rng-pci"],
      // The guest's clock counts instructions, one per nanosecond. However slow or busy the host is, the guest
      // sees a 1 GHz CPU, so the timeouts of the nodes and of nginx can keep their defaults.
      ["-icount", "shift=0", "-rtc", "clock=vm"],
      ["-kernel", join(system, "kernel"), "-initrd", join(system, "initrd")],
      [...INITS[init], "-serial", `file:${CONSOLE_LOG}`, "-serial", "stdio"],
      ...drives,
    ];
    const qemu = spawn("qemu-system-x86_64", flags.flat(), {
      stdio: ["pipe", "pipe", "inherit"],
      timeout: LIFETIME_MS,
    });
    await once(qemu, "spawn");
    const guest = new Guest(qemu);
    await guest.#result();
    return guest;
  }

  /** Runs a shell command with umask 077, through init.sh or shell.sh. One command at a time. */
  run(command: string): Promise<Result> {
    this.#qemu.stdin.write(`${Buffer.from(command).toString("base64")}\n`);
    return this.#result();
  }

  [Symbol.dispose](): void {
    this.#qemu.kill();
  }

  async #result(): Promise<Result> {
    let output = "";
    for (let line = await this.#lines.next(); line.done !== true; line = await this.#lines.next()) {
      const status = /^@exit (\d+)$/.exec(line.value)?.[1];
      if (status !== undefined) return { status: Number(status), output: output.trimEnd() };
      output += `${line.value}\n`;
    }
    throw new Error(`the guest has stopped; see ${CONSOLE_LOG}. Its last output:\n${output}`);
  }
}
