// Fails a run when something leaves it: real I/O, or an error that nothing handles.
import { createHook } from "node:async_hooks";
import { runInThisContext } from "node:vm";
import { replacements, type Replacement } from "./replacement.ts";
import { currentRun } from "./run.ts";

const CONNECTION_ADVICE = "A KvClient is simulated only if the run creates it, and fetch never is.";

/**
 * The async resources that only real I/O creates, so that it is reported where it starts, however long it takes. Others,
 * such as timers, also serve the runner's `console.log`. `Run` notices those when they call back into the simulation.
 */
const REAL_IO = new Map([
  ["FSREQCALLBACK", "used the file system"],
  ["FSREQPROMISE", "used the file system"],
  ["FSEVENTWRAP", "watched a file"],
  ["TCPWRAP", "opened a connection"],
  ["PIPECONNECTWRAP", "opened a connection"],
  ["TCPSERVERWRAP", "opened a port"],
  ["UDPWRAP", "opened a port"],
  ["GETADDRINFOREQWRAP", "looked up a host"],
  ["QUERYWRAP", "looked up a host"],
  ["PROCESSWRAP", "started a process"],
  ["WORKER", "started a thread"],
]);

/** @returns the function that ends the watch */
export function watchForEscapes(): () => void {
  const hook = createHook({ init, trackPromises: false }).enable();
  return () => void hook.disable();
}

function init(_: number, type: string): void {
  const what = REAL_IO.get(type);
  const run = what === undefined ? undefined : currentRun();
  if (run === undefined) return;
  const { stackTraceLimit } = Error;
  // The application's frames lie below many of Node.js.
  Error.stackTraceLimit = Infinity;
  const error = new Error(
    `the run ${what}. Real I/O takes real time, so no seed can replay it. Do it before or after simulate, or replace it with a stub.${type === "TCPWRAP" ? ` ${CONNECTION_ADVICE}` : ""}`,
  );
  Error.captureStackTrace(error, init);
  Error.stackTraceLimit = stackTraceLimit;
  run.fail(error);
}

/** A listener would not do: the test runner's own would also get the error, and end the test without the seed. */
export function unhandledErrors(): Replacement[] {
  // Jest gives a test a copy of `process`, to which Node.js emits nothing.
  return replacements(runInThisContext("process") as object, {
    emit(run, given: unknown[], original) {
      const [event, error] = given;
      if (event !== "unhandledRejection" && event !== "uncaughtException")
        return original(...given);
      run.fail(error);
      return true;
    },
  });
}
