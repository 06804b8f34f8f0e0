/**
 * Receives the end of an operation: one of the two is called, once, and possibly before the call that started the
 * operation returns. The data path uses this instead of a promise, so that a response advances its operation
 * synchronously. A function that takes a caller may also throw, and then calls neither.
 */
export interface Caller<R> {
  resolve(result: R): void;
  reject(error: unknown): void;
}

/** Starts an operation from `async` code. */
export function promised<R>(start: (caller: Caller<R>) => void): Promise<R> {
  return new Promise((resolve, reject) => start({ resolve, reject }));
}

/** Continues an operation once a promise is fulfilled. A rejection, or an error that `next` throws, ends it. */
export function after<T>(
  promise: Promise<T>,
  next: (value: T) => void,
  caller: Pick<Caller<never>, "reject">,
): void {
  promise.then(next).catch((error: unknown) => caller.reject(error));
}

/** Lets `async` code finish an operation. */
export function finishWith<R>(result: Promise<R>, caller: Caller<R>): void {
  after(result, (value) => caller.resolve(value), caller);
}

/** A caller that goes on with `next`. A rejection, or an error that `next` throws, goes to `caller`. */
export function andThen<T>(
  next: (value: T) => void,
  caller: Pick<Caller<never>, "reject">,
): Caller<T> {
  return {
    resolve(value) {
      try {
        next(value);
      } catch (error) {
        caller.reject(error);
      }
    },
    reject: (error) => caller.reject(error),
  };
}

/** Starts an operation for each item, and ends when all have. It is rejected with the first failed item's error. */
export function startAll<I, R>(
  items: readonly I[],
  start: (item: I, caller: Caller<R>) => void,
  caller: Caller<readonly R[]>,
): void {
  const results: R[] = [];
  let failure: { readonly at: number; readonly error: unknown } | undefined;
  // One more, so that it cannot end while items are still being started.
  let pending = items.length + 1;
  const endOne = (): void => {
    if (--pending > 0) return;
    if (failure === undefined) caller.resolve(results);
    else caller.reject(failure.error);
  };
  items.forEach((item, at) => {
    const resolve = (result: R): void => {
      results[at] = result;
      endOne();
    };
    const reject = (error: unknown): void => {
      if (failure === undefined || at < failure.at) failure = { at, error };
      endOne();
    };
    try {
      start(item, { resolve, reject });
    } catch (error) {
      reject(error);
    }
  });
  endOne();
}

/** Like `Promise.all`, but nothing is still running when it rejects. */
export function awaitAll<T>(promises: readonly Promise<T>[]): Promise<readonly T[]> {
  return promised((caller) => startAll(promises, finishWith<T>, caller));
}

/** A caller that converts the result and passes it on. An error that `convert` throws is passed on too. */
export class Converting<T, R> implements Caller<T> {
  readonly #caller: Caller<R>;
  readonly #convert: (value: T) => R;

  constructor(caller: Caller<R>, convert: (value: T) => R) {
    this.#caller = caller;
    this.#convert = convert;
  }

  resolve(value: T): void {
    let result: R;
    try {
      result = this.#convert(value);
    } catch (error) {
      return this.#caller.reject(error);
    }
    this.#caller.resolve(result);
  }

  reject(error: unknown): void {
    this.#caller.reject(error);
  }
}
