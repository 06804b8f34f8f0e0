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
