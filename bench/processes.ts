import { readFileSync, readdirSync } from "node:fs";

/** What a contender's processes have used since they began. */
export interface Usage {
  readonly cpuSeconds: number;
  readonly residentBytes: number;
  /** What the kernel was asked to bring to a disk; 0 on a file system in memory. */
  readonly writtenBytes: number;
}

/** Linux counts CPU time in these, whatever the kernel's own tick is. */
const TICKS_PER_SECOND = 100;
/** Fields of /proc/PID/stat, counted from behind the command, which may hold spaces. */
const PARENT = 1;
const USER_TICKS = 11;
const SYSTEM_TICKS = 12;

/**
 * The sum over these processes and all their descendants, by one method for every contender, whatever language it is
 * written in. Processes that ended meanwhile are not in it.
 */
export function usageOf(roots: readonly number[]): Usage {
  const usages = familyOf(roots).map(usageOfOne);
  const sum = (of: (usage: Usage) => number): number =>
    usages.reduce((total, usage) => total + of(usage), 0);
  return {
    cpuSeconds: sum(({ cpuSeconds }) => cpuSeconds),
    residentBytes: sum(({ residentBytes }) => residentBytes),
    writtenBytes: sum(({ writtenBytes }) => writtenBytes),
  };
}

/** The processes themselves, their children, the children of those. */
export function familyOf(roots: readonly number[]): readonly number[] {
  const children = new Map<number, number[]>();
  for (const name of readdirSync("/proc").filter((entry) => /^\d+$/.test(entry))) {
    const parent = Number(statOf(Number(name))[PARENT]);
    children.set(parent, [...(children.get(parent) ?? []), Number(name)]);
  }
  const family: number[] = [...roots];
  // The list grows while it is walked: each process brings its children.
  for (const pid of family) family.push(...(children.get(pid) ?? []));
  return family;
}

function usageOfOne(pid: number): Usage {
  const stat = statOf(pid);
  const kilobytes = /^VmRSS:\s+(\d+) kB$/m.exec(textOf(`/proc/${pid}/status`))?.[1];
  const written = /^write_bytes: (\d+)$/m.exec(textOf(`/proc/${pid}/io`))?.[1];
  return {
    cpuSeconds: secondsIn(stat),
    residentBytes: Number(kilobytes ?? 0) * 1024,
    writtenBytes: Number(written ?? 0),
  };
}

/** Seconds of CPU time that the process's first thread has used, and all its others together. */
export function threadsOf(pid: number): { readonly main: number; readonly others: number } {
  const main = secondsIn(statOf(pid, `/task/${pid}`));
  return { main, others: secondsIn(statOf(pid)) - main };
}

function secondsIn(stat: readonly string[]): number {
  return (Number(stat[USER_TICKS] ?? 0) + Number(stat[SYSTEM_TICKS] ?? 0)) / TICKS_PER_SECOND;
}

function statOf(pid: number, thread = ""): readonly string[] {
  const text = textOf(`/proc/${pid}${thread}/stat`);
  return text.slice(text.lastIndexOf(")") + 2).split(" ");
}

/** Empty for a process that is gone. */
function textOf(path: string): string {
  try {
    return readFileSync(path, "utf8");
  } catch {
    return "";
  }
}
