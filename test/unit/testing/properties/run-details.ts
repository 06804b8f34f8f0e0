import * as fc from "fast-check";

/** Runs a property, and returns its counterexample instead of throwing it. */
export async function runDetailsOf<Ts>(
  property: fc.Property<Ts>,
  parameters: fc.Parameters<Ts>,
): Promise<fc.RunDetails<Ts>> {
  const { promise, resolve } = Promise.withResolvers<fc.RunDetails<Ts>>();
  const plugins = [() => ({ onAllRunsComplete: resolve })];
  await fc.assert(property, { ...parameters, noDefaultPlugins: true, plugins });
  return promise;
}
