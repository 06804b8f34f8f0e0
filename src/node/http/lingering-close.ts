import type { Socket } from "node:net";

/** A client that sends nothing for this long has stopped sending. */
const SILENCE_MS_MAX = 2_000;
const LINGER_MS_MAX = 30_000;
const LINGER_BYTES_MAX = 256 * 1024 * 1024;
/** Progress is polled: a `data` listener would take the socket away from node:http's parser. */
const CHECK_MS = 100;

/**
 * Closes a connection whose client may still be sending (RFC 9112, section 9.6): ends the output, then discards input
 * until the client closes or a limit is reached. Closing with unread input would reset the connection, and a client
 * that sends its whole request before it reads would get a broken pipe instead of the response.
 */
export function closeLingering(socket: Socket): void {
  if (!socket.writable) return;
  socket.end();
  socket.resume();
  const bytesMax = socket.bytesRead + LINGER_BYTES_MAX;
  let { bytesRead } = socket;
  let lingeredMs = 0;
  let silentMs = 0;
  const timer = setInterval(() => {
    lingeredMs += CHECK_MS;
    silentMs = socket.bytesRead === bytesRead ? silentMs + CHECK_MS : 0;
    bytesRead = socket.bytesRead;
    if (silentMs >= SILENCE_MS_MAX || lingeredMs >= LINGER_MS_MAX || bytesRead > bytesMax) {
      socket.destroy();
    }
  }, CHECK_MS);
  socket.once("close", () => clearInterval(timer));
}
