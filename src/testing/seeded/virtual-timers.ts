import { AsyncResource } from "node:async_hooks";
import process from "node:process";
import timers from "node:timers";
import promises from "node:timers/promises";
import type { Timer } from "../../ports/clock.ts";
import { replacements, type Replacement } from "./replacement.ts";
import type { Run } from "./run.ts";
import { delayOf, isSignalDelay, isValidWait } from "./timer-arguments.ts";

/** In a longer chain of immediates, each takes a millisecond. A loop that polls with them would otherwise stop time. */
const INSTANT_IMMEDIATES_MAX = 100;
/** Above the ids of real timers. */
const FIRST_ID = 2 ** 40;

type Action = (this: VirtualTimer, ...given: unknown[]) => void;
type OnDue = (timer: VirtualTimer) => void;
type Original = (...given: unknown[]) => unknown;
type WaitOptions = { readonly signal?: AbortSignal | undefined } | undefined;

interface TimerState {
  /** The timers that were converted to a number. */
  readonly byId: Map<number, VirtualTimer>;
  /** How many immediates have led to the current event. */
  chain: number;
}

const states = new WeakMap<Run, TimerState>();

export function virtualTimers(): Replacement[] {
  const callbacks: Record<string, Replacement["call"]> = {
    setTimeout: withCallback(
      (run, action, [ms, ...given]) =>
        new VirtualTimer(run, delayOf(ms), callback(run, action, given)),
    ),
    setInterval: withCallback((run, action, [ms, ...given]) => {
      // The next tick follows the timers that the callback has set for the same time.
      const tick = function (this: VirtualTimer): void {
        action.apply(this, given);
        this.refresh();
      };
      return new VirtualTimer(run, delayOf(ms), callback(run, tick, []));
    }),
    setImmediate: withCallback((run, action, given) =>
      immediate(run, callback(run, action, given)),
    ),
    clearTimeout: clear,
    clearInterval: clear,
    clearImmediate(_, [timer]: [unknown], original) {
      if (timer instanceof VirtualImmediate) timer.close();
      else original(timer);
    },
  };
  const sleep = (run: Run, ms: unknown, options: WaitOptions): Promise<void> =>
    wait((done) => new VirtualTimer(run, delayOf(ms), done), options);
  const nextTurn = (run: Run, options?: WaitOptions): Promise<void> =>
    wait((done) => immediate(run, done), options);
  return [
    ...replacements(globalThis, callbacks),
    ...replacements(timers, callbacks),
    ...replacements(promises, {
      setTimeout: (run, [ms, value, options]: [unknown, unknown, WaitOptions], original) =>
        isValidWait(ms, options)
          ? sleep(run, ms, options).then(() => value)
          : original(ms, value, options),
      setImmediate: (run, [value, options]: [unknown, WaitOptions], original) =>
        isValidWait(0, options)
          ? nextTurn(run, options).then(() => value)
          : original(value, options),
      setInterval: (run, [ms, value, options]: [unknown, unknown, WaitOptions], original) =>
        isValidWait(ms, options)
          ? ticks(run, delayOf(ms), { value, options })
          : original(ms, value, options),
    }),
    ...replacements(promises.scheduler, {
      wait: (run, [ms, options]: [unknown, WaitOptions], original) =>
        isValidWait(ms, options) ? sleep(run, ms, options) : original(ms, options),
      yield: (run) => nextTurn(run),
    }),
    ...replacements(AbortSignal, {
      timeout(_, [ms]: [number], original) {
        if (!isSignalDelay(ms)) return original(ms);
        const controller = new AbortController();
        const reason = new DOMException("The operation was aborted due to timeout", "TimeoutError");
        setTimeout(() => controller.abort(reason), ms);
        return controller.signal;
      },
    }),
  ];
}

/** What `setTimeout` returns in a run. It fires also if it is unreferenced, as under a test runner. */
class VirtualTimer {
  readonly #run: Run;
  readonly #delayMs: number;
  readonly #action: OnDue;
  /** Carries the values of `AsyncLocalStorage`. */
  readonly #context = new AsyncResource("VirtualTimer");
  #event: Timer | undefined;
  #id: number | undefined;
  #hasRef = true;
  #isClosed = false;

  constructor(run: Run, delayMs: number, action: OnDue) {
    this.#run = run;
    this.#delayMs = delayMs;
    this.#action = action;
    this.refresh();
  }

  refresh(): this {
    if (this.#isClosed) return this;
    this.#event?.cancel();
    this.#event = this.#run.wakeAfter(this.#delayMs, () =>
      this.#context.runInAsyncScope(this.#action, undefined, this),
    );
    return this;
  }

  close(): this {
    this.#isClosed = true;
    this.#event?.cancel();
    return this;
  }

  ref(): this {
    this.#hasRef = true;
    return this;
  }

  unref(): this {
    this.#hasRef = false;
    return this;
  }

  hasRef(): boolean {
    return this.#hasRef;
  }

  [Symbol.dispose](): void {
    this.close();
  }

  [Symbol.toPrimitive](): number {
    const { byId } = stateOf(this.#run);
    this.#id ??= FIRST_ID + byId.size;
    byId.set(this.#id, this);
    return this.#id;
  }
}

/** A class of its own, because `clearTimeout` does not clear an immediate, nor `clearImmediate` a timeout. */
class VirtualImmediate extends VirtualTimer {}

function stateOf(run: Run): TimerState {
  return states.getOrInsertComputed(run, () => {
    const state = { byId: new Map(), chain: 0 };
    run.watchers.add(() => (state.chain = 0));
    return state;
  });
}

function immediate(run: Run, action: OnDue): VirtualTimer {
  const state = stateOf(run);
  const chain = state.chain + 1;
  return new VirtualImmediate(run, chain > INSTANT_IMMEDIATES_MAX ? 1 : 0, (timer) => {
    state.chain = chain;
    action(timer);
  });
}

function clear(run: Run, [timer]: [unknown], original: Original): void {
  if (timer instanceof VirtualImmediate) return;
  const found = typeof timer === "object" ? timer : stateOf(run).byId.get(Number(timer));
  if (found instanceof VirtualTimer) found.close();
  else original(timer);
}

function withCallback(
  start: (run: Run, action: Action, given: unknown[]) => VirtualTimer,
): Replacement["call"] {
  return (run, [action, ...given]: [unknown], original) =>
    typeof action === "function" ? start(run, action as Action, given) : original(action);
}

/**
 * Node.js runs a callback's ticks before its promise callbacks. A simulated event is itself a promise callback, which
 * reverses that order, so the callback runs as a tick. That is still before the next event.
 */
function callback(run: Run, action: Action, given: unknown[]): OnDue {
  return (timer) =>
    process.nextTick(() => {
      try {
        action.apply(timer, given);
      } catch (error) {
        run.fail(error);
      }
    });
}

/** Ticks that a slow consumer has missed follow at once. */
async function* ticks(
  run: Run,
  intervalMs: number,
  { value, options }: { readonly value: unknown; readonly options: WaitOptions },
): AsyncGenerator {
  for (let at = run.now() + intervalMs; ; at += intervalMs) {
    await wait((done) => new VirtualTimer(run, at - run.now(), done), options);
    yield value;
  }
}

function wait(
  start: (done: () => void) => VirtualTimer,
  { signal }: WaitOptions = {},
): Promise<void> {
  return new Promise((resolve, reject) => {
    const abort = (): void => {
      timer.close();
      const error = new Error("The operation was aborted", { cause: signal?.reason });
      reject(Object.assign(error, { name: "AbortError", code: "ABORT_ERR" }));
    };
    const timer = start(() => {
      signal?.removeEventListener("abort", abort);
      resolve();
    });
    if (signal?.aborted === true) abort();
    else signal?.addEventListener("abort", abort, { once: true });
  });
}
