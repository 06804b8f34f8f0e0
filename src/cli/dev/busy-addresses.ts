import { createServer } from "node:net";
import type { Address } from "../../core/address.ts";

/** Those of the addresses on which this process could not listen now. */
export async function busyAddresses(addresses: readonly Address[]): Promise<readonly Address[]> {
  const errors = await Promise.all(addresses.map(listenError));
  return addresses.filter((_, index) => errors[index] !== undefined);
}

/** Why this process could not listen on the address now; undefined: it could. */
export function listenError({ host, port }: Address): Promise<Error | undefined> {
  return new Promise((resolve) => {
    const server = createServer();
    server.once("error", resolve);
    server.listen({ host, port, exclusive: true }, () => server.close(() => resolve(undefined)));
  });
}
