// Points the process's timers, clocks, randomness and client connections at the simulations in progress. Each replacement
// asks who calls it: code that no run has started, such as the test runner or a concurrent test, gets the original.
import { syncBuiltinESMExports } from "node:module";
import process from "node:process";
import { SIMULATED_CONNECTOR, type Connector } from "../../client/endpoints/simulated-connector.ts";
import { real } from "../../client/timer.ts";
import { droppedAssertions } from "./dropped-assertions.ts";
import { unhandledErrors, watchForEscapes } from "./escapes.ts";
import type { Getter, Replacement } from "./replacement.ts";
import { currentRun, type Run } from "./run.ts";
import { virtualClockGetters, virtualClocks } from "./virtual-clocks.ts";
import { virtualRandomness } from "./virtual-randomness.ts";
import { virtualTimers } from "./virtual-timers.ts";

const connectors = new Map<Run | undefined, Connector>();
let restore: (() => void) | undefined;

/** @returns the function that ends the run's use of the process. After the last one, all is as it was. */
export function takeOverProcess(run: Run, connector: Connector): () => void {
  restore ??= install();
  connectors.set(run, connector);
  return () => {
    connectors.delete(run);
    if (connectors.size > 0) return;
    restore?.();
    restore = undefined;
  };
}

function install(): () => void {
  const undos = [
    watchForEscapes(),
    override(globalThis, SIMULATED_CONNECTOR, () => connectors.get(currentRun())),
    // Jest's fake timers hold these back too, and no run could proceed.
    override(globalThis, "queueMicrotask", real(queueMicrotask, "_queueMicrotask")),
    // oxlint-disable-next-line typescript/unbound-method -- it does not use `this`
    override(process, "nextTick", real(process.nextTick, "_nextTick")),
    ...[virtualTimers, virtualClocks, virtualRandomness, unhandledErrors, droppedAssertions]
      .flatMap((list) => list())
      .map((replacement) => override(replacement.owner, replacement.name, switching(replacement))),
    ...virtualClockGetters().map(overrideGetter),
    // Libraries that clone values recognise a date by `value.constructor === Date`, which is now the replacement.
    override(Date.prototype, "constructor", Date),
  ];
  syncBuiltinESMExports();
  return () => {
    for (const undo of undos.toReversed()) undo();
    syncBuiltinESMExports();
  };
}

function override(owner: object, name: string | symbol, value: unknown): () => void {
  return redefine(owner, name, { value, writable: true });
}

function overrideGetter({ owner, name, read }: Getter): () => void {
  const original = Object.create(
    Reflect.getPrototypeOf(owner),
    Object.getOwnPropertyDescriptors(owner),
  ) as object;
  return redefine(owner, name, {
    get() {
      const [run, value] = [currentRun(), Reflect.get(original, name, this) as unknown];
      return run === undefined ? value : read(run, value as never);
    },
  });
}

function redefine(owner: object, name: string | symbol, own: PropertyDescriptor): () => void {
  const before = Object.getOwnPropertyDescriptor(owner, name);
  const enumerable = before?.enumerable ?? false;
  Object.defineProperty(owner, name, { ...own, enumerable, configurable: true });
  return () => {
    const current = Object.getOwnPropertyDescriptor(owner, name);
    // After a test's timeout, its hooks may have removed the fake timers that were here before.
    if (current?.value !== own.value || current?.get !== own.get) return;
    if (before === undefined) Reflect.deleteProperty(owner, name);
    else Object.defineProperty(owner, name, before);
  };
}

function switching({ owner, name, call, construct }: Replacement): unknown {
  // The client evades fake timers, which it recognises by this property. It must not evade a run's.
  const isHidden = (key: string | symbol): boolean => key === "clock" && currentRun() !== undefined;
  return new Proxy(Reflect.get(owner, name) as (...given: unknown[]) => unknown, {
    apply(original, self, given) {
      const run = currentRun();
      const bound = (...others: unknown[]): unknown => Reflect.apply(original, self, others);
      return run === undefined ? bound(...given) : call(run, given as never, bound);
    },
    construct(original, given, target) {
      const run = currentRun();
      return Reflect.construct(
        original,
        (run && construct?.(run, given)) ?? given,
        target,
      ) as object;
    },
    has: (original, key) => !isHidden(key) && Reflect.has(original, key),
    get: (original, key) => (isHidden(key) ? undefined : (Reflect.get(original, key) as unknown)),
  });
}
