import { connect, type Server } from "node:net";
import { addressText, type Address } from "../../core/address.ts";
import { KvError } from "../../core/errors.ts";
import { hasErrno } from "./files/has-errno.ts";

const CONNECT_TIMEOUT_MS = 1_000;
const NOT_YET = ["EADDRNOTAVAIL", "ENOTFOUND", "EAI_AGAIN"];
const LOOPBACK = new Map([
  ["0.0.0.0", "127.0.0.1"],
  ["::", "::1"],
]);

/**
 * Starts the server, and explains the cause if that fails.
 *
 * @throws KvError `address-in-use`, `option-invalid`
 */
export async function listen(server: Server, address: Address): Promise<void> {
  const error = await new Promise<Error | undefined>((resolve) => {
    server.once("error", resolve);
    server.listen(address.port, address.host, () => {
      server.removeAllListeners("error");
      resolve(undefined);
    });
  });
  if (error === undefined) return;
  if (hasErrno(error, "EADDRINUSE")) {
    const detail = `${addressText(address)}: ${await holderOf(address)}`;
    throw new KvError("address-in-use", detail, {}, { cause: error });
  }
  const advice = hasErrno(error, "EACCES")
    ? ". A port below 1024 needs CAP_NET_BIND_SERVICE, which `kv install` grants if you repeat it"
    : "";
  const detail = `cannot listen on ${addressText(address)}: ${error.message}${advice}`;
  throw new KvError("option-invalid", detail, {}, { cause: error });
}

/** Whether `listen` failed on an address that may yet appear, because DHCP, a VPN or DNS can be late after a boot. */
export function isAddressLate(error: unknown): boolean {
  return error instanceof KvError && NOT_YET.some((code) => hasErrno(error.cause, code));
}

/**
 * Describes what is using the port. It may be the ephemeral port of an outgoing connection, which no list of listening
 * sockets shows.
 */
export function holderOf(address: Address): Promise<string> {
  return new Promise((resolve) => {
    const socket = connect(reachableAddress(address));
    const report = (listens: boolean) => (): void => {
      socket.destroy();
      resolve(
        listens
          ? "another process listens there"
          : "the port is temporarily used by an outgoing connection; use a port below 32768 to avoid this",
      );
    };
    socket.setTimeout(CONNECT_TIMEOUT_MS, report(true));
    socket.once("connect", report(true));
    socket.once("error", report(false));
  });
}

/** Where this machine reaches one of its own listeners. A wildcard address is reached through loopback. */
export function reachableAddress({ host, port }: Address): Address {
  return { host: LOOPBACK.get(host) ?? host, port };
}

/** Resolves when the server's last connection has closed. The caller ends those that would stay open. */
export function closeServer(server: Server): Promise<void> {
  return new Promise((resolve) => {
    if (server.listening) server.close(() => resolve());
    else resolve();
  });
}
