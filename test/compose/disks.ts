// Builds the guest's disks on the host, which has the network access that the guest lacks.
import { spawnSync } from "node:child_process";
import { createHash } from "node:crypto";
import {
  chmodSync,
  cpSync,
  existsSync,
  mkdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { dirname, join } from "node:path";
import process from "node:process";
import { run } from "../support/processes/run.ts";
import { PROJECT } from "../support/project.ts";

export const CACHE = join(PROJECT, ".tools/compose-guest");

const PACKAGES = [
  "linux-image-cloud-amd64,initramfs-tools,iproute2,iptables",
  "docker.io,docker-cli,curl,openssl,tini",
].join();
/** The oldest that docker-compose.yml supports; Debian 13 has 2.26. It has a BuildKit client, so it needs no Buildx. */
const COMPOSE = "docker-compose=2.29";

/** Exits unless this machine can build and run a guest, and has the `others` too. */
export function requireHost(...others: readonly string[]): void {
  const programs = ["debootstrap", "qemu-system-x86_64", "mke2fs", ...others];
  const missing = programs.filter((name) => spawnSync(name, ["--version"]).error !== undefined);
  if (process.getuid?.() !== 0 || process.arch !== "x64" || missing.length > 0) {
    console.error("This needs root on Debian for x86-64, and these packages:");
    console.error("  apt-get install debootstrap qemu-system-x86 e2fsprogs");
    if (missing.length > 0) console.error(`Not on PATH: ${missing.join(", ")}`);
    process.exit(2);
  }
}

/** @returns a folder with `kernel`, `initrd` and `disk`: Debian 13 with Docker. */
export function system(): string {
  const init = readFileSync(join(PROJECT, "test/compose/init.sh"), "utf8");
  return cached("system", [PACKAGES, COMPOSE, init], (folder, scratch) => {
    const root = join(scratch, "root");
    debootstrap("trixie", root, `--include=${PACKAGES}`);
    condaInstall(COMPOSE, join(scratch, "compose"));
    const plugin = join(root, "usr/local/lib/docker/cli-plugins/docker-compose");
    cpSync(join(scratch, "compose/bin/docker-compose"), plugin, { dereference: true });
    run("chroot", root, "useradd", "--uid=1234", "--groups=docker", "--create-home", "user");
    writeProgram(join(root, "init.sh"), init);
    // debootstrap copies the host's settings. The guest has no name server.
    writeFileSync(join(root, "etc/resolv.conf"), "");
    writeFileSync(join(root, "etc/hosts"), "127.0.0.1 localhost\n");
    for (const name of ["images", "checkout"]) mkdirSync(join(root, "mnt", name));
    cpSync(join(root, "vmlinuz"), join(folder, "kernel"), { dereference: true });
    cpSync(join(root, "initrd.img"), join(folder, "initrd"), { dereference: true });
    makeDisk(root, join(folder, "disk"));
  });
}

/** @returns a disk with the working tree's files, without those that git ignores. */
export function checkoutDisk(scratch: string): string {
  const files = run("git", "-C", PROJECT, "ls-files", "-z", "-co", "--exclude-standard");
  for (const file of files.split("\0").filter((it) => it && existsSync(join(PROJECT, it)))) {
    cpSync(join(PROJECT, file), join(scratch, "checkout", file));
  }
  // mke2fs would add one that only root can read.
  mkdirSync(join(scratch, "checkout/lost+found"));
  run("chmod", "-R", "a+rX", join(scratch, "checkout"));
  makeDisk(join(scratch, "checkout"), join(scratch, "checkout.disk"));
  return join(scratch, "checkout.disk");
}

/** @returns the folder that `build` has filled, in this run or in an earlier one with the same `inputs`. */
export function cached(
  name: string,
  inputs: readonly string[],
  build: (folder: string, scratch: string) => void,
): string {
  const folder = join(CACHE, name);
  const hash = createHash("sha256").update(inputs.join("\0")).digest("hex");
  if (existsSync(join(folder, hash))) return folder;
  console.log(`# Building ${folder}`);
  const scratch = join(folder, "scratch");
  rmSync(folder, { recursive: true, force: true });
  mkdirSync(scratch, { recursive: true });
  build(folder, scratch);
  rmSync(scratch, { recursive: true });
  writeFileSync(join(folder, hash), "");
  return folder;
}

/** Installs a minimal Debian from the mirror that the host uses. */
export function debootstrap(suite: string, root: string, ...flags: readonly string[]): void {
  const targets = run("apt-get", "indextargets", "--format=$(REPO_URI)", "Label: Debian");
  const [mirror = ""] = targets.split("\n");
  if (mirror === "") throw new Error("apt knows no Debian mirror: run apt-get update");
  // In a mount namespace, so that an interrupted run leaves no /proc mounted in the cache.
  run("unshare", "--mount", "debootstrap", "--variant=minbase", ...flags, suite, root, mirror);
  rmSync(join(root, "var/cache/apt"), { recursive: true });
  rmSync(join(root, "var/lib/apt/lists"), { recursive: true });
}

export function condaInstall(spec: string, prefix: string): void {
  const flags = ["--yes", "--quiet", "--override-channels", "--channel=conda-forge"];
  run("micromamba", "create", ...flags, "--prefix", prefix, spec);
}

/** The file is sparse, so its size costs nothing. */
export function makeDisk(folder: string, disk: string): void {
  run("mke2fs", "-q", "-t", "ext4", "-O", "^has_journal", "-d", folder, disk, "12G");
}

export function writeProgram(path: string, text: string): void {
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, text);
  chmodSync(path, 0o755);
}
