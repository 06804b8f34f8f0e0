/** A broken invariant: a bug in this program, never an operating error. */
export class AssertionError extends Error {
  override readonly name = "AssertionError";
}

/**
 * Assertions stay on in production, so that a faulty operation ends before it can do damage. A background job logs the
 * error and tries again later. An error that nothing catches stops the node.
 */
export function assert(condition: unknown, message: string): asserts condition {
  if (!condition) throw new AssertionError(message);
}
