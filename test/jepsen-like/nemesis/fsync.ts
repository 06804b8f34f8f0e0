import { spawn } from "node:child_process";
import { once } from "node:events";
import { readdirSync, readFileSync } from "node:fs";
import { needs, needsFeature } from "../../support/needs.ts";
import { attempt, run } from "../../support/processes/run.ts";
import { waitFor } from "../../support/processes/real-kv.ts";

/** Flags for both ways of using strace, without any output. */
const STRACE = ["-f", "-qq", "-o", "/dev/null", "-e", "trace=fdatasync"] as const;

export function needsFsyncFaults(): boolean {
  return (
    needs("strace") && needsFeature("permission to trace processes", () => run("strace", "true"))
  );
}

/** A wrapper command for `node` that delays each fsync by this much. */
export function slowFsync({ delayMs }: { delayMs: number }): readonly string[] {
  const inject = `inject=fdatasync:delay_exit=${delayMs * 1000}`;
  // Only fsyncs stop at the tracer, and the node itself stays the child of this process.
  return ["strace", "-D", "--seccomp-bpf", ...STRACE, "-e", inject];
}

/** Makes every fsync of a running node fail. */
export function failFsyncs(pid: number): Promise<AsyncDisposable> {
  return injectInto(pid, "error=EIO");
}

/**
 * Delays each fsync of a running node by this much. Tracing also slows down everything else that
 * the node does.
 */
export function slowFsyncs(
  pid: number,
  { delayMs }: { delayMs: number },
): Promise<AsyncDisposable> {
  return injectInto(pid, `delay_exit=${delayMs * 1000}`);
}

async function injectInto(pid: number, what: string): Promise<AsyncDisposable> {
  const inject = `inject=fdatasync:${what}`;
  const tracer = spawn("strace", [...STRACE, "-e", inject, "-p", String(pid)], { stdio: "ignore" });
  const ended = once(tracer, "exit");
  const traced = waitFor(`strace at all threads of ${pid}`, () =>
    isTraced(pid) ? true : undefined,
  );
  await Promise.race([traced, ended]);
  return {
    async [Symbol.asyncDispose]() {
      tracer.kill("SIGKILL");
      await ended;
    },
  };
}

/** Threads that exit meanwhile need no tracer; an fsync that fails immediately ends them all. */
function isTraced(pid: number): boolean {
  let traced = true;
  attempt(() => {
    traced = readdirSync(`/proc/${pid}/task`).every((thread) => {
      let status = "";
      attempt(() => (status = readFileSync(`/proc/${pid}/task/${thread}/status`, "utf8")));
      return !status.includes("TracerPid:\t0\n");
    });
  });
  return traced;
}
