// The disks of the guest that runs systemd.
import { cpSync, mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";
import { run } from "../support/processes/run.ts";
import { PROJECT } from "../support/project.ts";
import { cached, debootstrap, makeDisk } from "./disks.ts";

const PACKAGES = "linux-image-cloud-amd64,initramfs-tools,systemd-sysv,dbus,openssl,libatomic1";
const FSTAB = "/dev/vdb /mnt ext4 ro\n";
const SHELL_UNIT =
  "[Service]\nExecStart=/bin/sh /mnt/shell.sh\n[Install]\nWantedBy=multi-user.target\n";

/** @returns a folder with `kernel`, `initrd` and `disk`: Debian 12 with systemd, and without Node.js. */
export function systemdSystem(): string {
  return cached("systemd", [PACKAGES, FSTAB, SHELL_UNIT], (folder, scratch) => {
    const root = join(scratch, "root");
    debootstrap("bookworm", root, `--include=${PACKAGES}`);
    writeFileSync(join(root, "etc/fstab"), FSTAB);
    writeFileSync(join(root, "etc/systemd/system/shell.service"), SHELL_UNIT);
    run("chroot", root, "systemctl", "enable", "shell");
    writeFileSync(join(root, "etc/hostname"), "guest\n");
    writeFileSync(join(root, "etc/resolv.conf"), "");
    writeFileSync(join(root, "etc/hosts"), "127.0.0.1 localhost\n");
    cpSync(join(root, "vmlinuz"), join(folder, "kernel"), { dereference: true });
    cpSync(join(root, "initrd.img"), join(folder, "initrd"), { dereference: true });
    makeDisk(root, join(folder, "disk"));
  });
}

/** @returns a disk with shell.sh, and with this Node.js and the package from its tarball under `my programs`. */
export function programsDisk(scratch: string): string {
  const root = join(scratch, "programs");
  const prefix = join(root, "my programs");
  cpSync(join(PROJECT, "test/compose/shell.sh"), join(root, "shell.sh"));
  cpSync(process.execPath, join(prefix, "bin/node"));
  const flags = ["--silent", "--ignore-scripts", "--no-audit", "--prefer-offline"];
  const tarball = run("npm", "pack", ...flags, "--pack-destination", scratch, PROJECT).trim();
  run("npm", "install", ...flags, "--global", "--prefix", prefix, join(scratch, tarball));
  makeDisk(root, `${root}.disk`);
  return `${root}.disk`;
}

export function emptyDisk(scratch: string): string {
  const root = join(scratch, "empty");
  mkdirSync(root, { recursive: true });
  makeDisk(root, `${root}.disk`);
  return `${root}.disk`;
}
