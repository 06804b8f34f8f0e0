/** Works on up to `concurrency` items concurrently and yields the results in the order of the items. */
export async function* ordered<T, R>(
  items: AsyncIterable<T> | Iterable<T>,
  concurrency: number,
  work: (item: T) => Promise<R>,
): AsyncGenerator<R> {
  const inFlight: Promise<R>[] = [];
  for await (const item of items) {
    const promise = work(item);
    // Prevents an unhandled rejection: the promise may fail long before it is awaited.
    promise.catch(() => undefined);
    inFlight.push(promise);
    if (inFlight.length < concurrency) continue;
    const first = inFlight.shift();
    if (first !== undefined) yield await first;
  }
  for (const promise of inFlight) yield await promise;
}
