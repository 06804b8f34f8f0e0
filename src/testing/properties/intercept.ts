type Method = (...args: unknown[]) => unknown;

/**
 * Replaces a method on the object itself. Unlike a proxy, this also sees the calls that the object makes to itself,
 * such as the reads and writes of `update`.
 *
 * @returns a function that restores the method
 */
export function intercept(
  target: object,
  name: string,
  around: (proceed: Method, args: unknown[]) => unknown,
): () => void {
  const own = Object.getOwnPropertyDescriptor(target, name);
  const proceed = (Reflect.get(target, name) as Method).bind(target);
  const value: Method = (...args) => around(proceed, args);
  Object.defineProperty(target, name, { value, configurable: true, writable: true });
  return () => {
    if (own === undefined) Reflect.deleteProperty(target, name);
    else Object.defineProperty(target, name, own);
  };
}
