import { once } from "node:events";
import { connect, type DetailedPeerCertificate } from "node:tls";
import type { Address } from "../../core/address.ts";

const HANDSHAKE_TIMEOUT_MS = 5_000;

/** Sends no data, so it can accept any certificate, including an expired one. */
export async function servedCertificate({ host, port }: Address): Promise<DetailedPeerCertificate> {
  const socket = connect({ host, port, rejectUnauthorized: false });
  const timer = setTimeout(() => socket.destroy(new Error("timed out")), HANDSHAKE_TIMEOUT_MS);
  try {
    await once(socket, "secureConnect");
    return socket.getPeerCertificate(true);
  } finally {
    clearTimeout(timer);
    socket.destroy();
  }
}
