import { existsSync, readdirSync, readFileSync, realpathSync, rmSync } from "node:fs";
import { constants, tmpdir } from "node:os";
import { join } from "node:path";
import process from "node:process";
import { OWNER_VARIABLE } from "./cluster-node.ts";
import { attempt, run } from "./run.ts";

/** Resource names contain the pid of their creator, so that a later run can find orphans. */
const FOLDER = /^quorate-[a-z]+-(\d+)-/;
const NETWORK = /\bqt(\d+)\b/g;
const MOUNTS = "/proc/self/mounts";
const SHARED_MEMORY = "/dev/shm";
const FAKETIME_OBJECT = /^(?:sem\.faketime_sem|faketime_shm)_(\d+)$/;

const SIGNAL_EXIT_CODE = 128;

/** @returns the mkdtemp prefix of a temporary directory, without the symbolic link that leads there on macOS. */
export function folderPrefix(kind: "clocks" | "disk" | "test"): string {
  return join(realpathSync(tmpdir()), `quorate-${kind}-${process.pid}-`);
}

/** The name of a bridge. The names of its namespaces and links begin with it. */
export function networkName(owner: number): string {
  return `qt${owner}`;
}

/** Vitest's global setup. Kills the processes and removes the resources left by dead runs. */
export function setup(): void {
  if (!existsSync(MOUNTS)) return;
  killNodesOf(isDead);
  const folders = realpathSync(tmpdir());
  for (const name of readdirSync(folders)) {
    // Another user's directory cannot be removed.
    if (isDead(Number(FOLDER.exec(name)?.[1]))) attempt(() => removeFolder(join(folders, name)));
  }
  const links = attempt(() => run("ip", "-V")) ? run("ip", "-o", "link", "show") : "";
  for (const owner of new Set([...links.matchAll(NETWORK)].map(([, pid]) => Number(pid)))) {
    if (isDead(owner)) removeNetwork(owner);
  }
}

/** Vitest's global teardown. Removes what `faketime` left behind when its node was stopped. */
export function teardown(): void {
  if (!existsSync(SHARED_MEMORY)) return;
  for (const name of readdirSync(SHARED_MEMORY)) {
    if (isDead(Number(FAKETIME_OBJECT.exec(name)?.[1])))
      attempt(() => rmSync(join(SHARED_MEMORY, name)));
  }
}

/**
 * Kills this process's nodes on an interrupt. Mounts and networks are removed on exit, but nodes
 * would keep running.
 */
export function exitOnSignals(): void {
  for (const signal of ["SIGINT", "SIGTERM"] as const) {
    process.once(signal, () => {
      killNodesOf((owner) => owner === process.pid);
      process.exit(SIGNAL_EXIT_CODE + constants.signals[signal]);
    });
  }
}

function killNodesOf(matches: (owner: number) => boolean): void {
  if (!existsSync("/proc/self/environ")) return;
  for (const pid of readdirSync("/proc").map(Number)) {
    if (matches(ownerOf(pid))) attempt(() => process.kill(pid, "SIGKILL"));
  }
}

/**
 * Unmounts everything below the directory first: the image of a mounted file system must not be
 * deleted.
 */
export function removeFolder(folder: string): void {
  for (const path of mountsBelow(folder)) attempt(() => run("umount", "--lazy", path));
  rmSync(folder, { recursive: true, force: true });
}

/** Removes the bridge, the namespaces, the links and the filters. */
export function removeNetwork(owner: number): void {
  const name = networkName(owner);
  // Delete links by name: those of a deleted namespace disappear only later, and the next network
  // reuses the names.
  for (const [link] of run("ip", "-o", "link", "show").matchAll(
    new RegExp(`\\b${name}n\\w+`, "g"),
  )) {
    attempt(() => run("ip", "link", "delete", link));
  }
  attempt(() => run("nft", "delete", "table", "bridge", name));
  for (const line of run("ip", "netns", "list").split("\n")) {
    const namespace = line.split(" ")[0] ?? "";
    if (namespace.startsWith(`${name}-`)) attempt(() => run("ip", "netns", "delete", namespace));
  }
  attempt(() => run("ip", "link", "delete", name));
}

function mountsBelow(folder: string): readonly string[] {
  if (!existsSync(MOUNTS)) return [];
  return readFileSync(MOUNTS, "utf8")
    .split("\n")
    .map((line) => line.split(" ")[1] ?? "")
    .filter((path) => path.startsWith(`${folder}/`));
}

/** The pid of the test process that started this one, or NaN if it is not a test node. */
function ownerOf(pid: number): number {
  try {
    const variables = readFileSync(`/proc/${pid}/environ`, "latin1").split("\0");
    const owner = variables.find((variable) => variable.startsWith(`${OWNER_VARIABLE}=`));
    return Number(owner?.slice(OWNER_VARIABLE.length + 1));
  } catch {
    return Number.NaN;
  }
}

function isDead(owner: number): boolean {
  return Number.isSafeInteger(owner) && !attempt(() => process.kill(owner, 0));
}
