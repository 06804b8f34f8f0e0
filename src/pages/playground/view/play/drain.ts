const { port1, port2 } = new MessageChannel();
/** There can be several waiters when a run starts before the previous one has stopped. */
const waiting: (() => void)[] = [];

port1.onmessage = () => waiting.shift()?.();

/** Resolves in a new macrotask, after all pending promise callbacks have run. */
export function drain(): Promise<void> {
  return new Promise((resolve) => {
    waiting.push(resolve);
    port2.postMessage(undefined);
  });
}
