/** Like `Promise.all`, but nothing is still running when it rejects, and the error is the first in the given order. */
export async function awaitAll<T>(promises: readonly Promise<T>[]): Promise<readonly T[]> {
  try {
    return await Promise.all(promises);
  } catch {
    await Promise.allSettled(promises);
    return Promise.all(promises);
  }
}
