import { spawnSync } from "node:child_process";
import { readdirSync, readFileSync } from "node:fs";
import process from "node:process";

export interface ProcessEntry {
  readonly pid: number;
  /** The process id with the start time, which a later process with that id does not share. */
  readonly identity: string;
  readonly parent: number;
  readonly group: number;
  /** Only on Linux. */
  readonly session?: number;
  /** Bit n - 1 is set if the process ignores signal n. Only on Linux. */
  readonly ignoredSignals?: number;
}

/** Lists all processes except zombies, which nothing may reap in a container. */
export function listProcesses(): readonly ProcessEntry[] {
  // Small Linux images have no `ps`, and other systems have no /proc.
  if (process.platform !== "linux") return listWithPs();
  const pids = readdirSync("/proc").filter((name) => /^\d+$/.test(name));
  return pids.flatMap((pid) => entryOf(Number(pid)) ?? []);
}

/** Whether the process was started with this `NAME=value` in its environment. False without /proc. */
export function hasInEnvironment(pid: number, assignment: string): boolean {
  return readProc(pid, "environ")?.includes(assignment) === true;
}

function entryOf(pid: number): ProcessEntry | undefined {
  const stat = readProc(pid, "stat");
  if (!stat) return undefined;
  // Fields are numbered as in proc(5). The second is the name, which may contain blanks and parentheses.
  const fields = stat.slice(stat.lastIndexOf(")") + 2).split(" ");
  const field = (nth: number): number => Number(fields[nth - 3]);
  // A process whose main thread has exited shows as a zombie while its other threads run.
  if (fields[0] === "Z" && field(20) <= 1) return undefined;
  return {
    pid,
    identity: `${pid} ${field(22)}`,
    parent: field(4),
    group: field(5),
    session: field(6),
    ignoredSignals: field(33),
  };
}

/** @returns undefined if the process has exited, or the file is another user's */
function readProc(pid: number, file: string): string | undefined {
  try {
    return readFileSync(`/proc/${pid}/${file}`, "latin1");
  } catch {
    return undefined;
  }
}

function listWithPs(): readonly ProcessEntry[] {
  const columns = ["pid", "ppid", "pgid", "stat", "lstart"].flatMap((name) => ["-o", `${name}=`]);
  const { output } = spawnSync("ps", ["-A", ...columns], { encoding: "utf8" });
  const rows = [...(output?.[1] ?? "").matchAll(/^ *(\d+) +(\d+) +(\d+) +[^Z ]\S* +(.*)$/gm)];
  return rows.map(([, pid, parent, group, startedAt]) => ({
    pid: Number(pid),
    identity: `${pid} ${startedAt}`,
    parent: Number(parent),
    group: Number(group),
  }));
}
