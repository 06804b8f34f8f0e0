/** The platform's baseline: a `node:http` server that only reads a request and responds. */
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";

/** A GET of /BYTES/anything returns that many bytes. Bodies are cached. */
const bodies = new Map<string, string>();

function bodyOf(url = ""): string {
  const bytes = url.slice(1, url.indexOf("/", 1));
  let body = bodies.get(bytes);
  if (body === undefined) bodies.set(bytes, (body = "x".repeat(Number(bytes) || 0)));
  return body;
}

const server = createServer((request, response) => {
  request.on("data", () => {});
  request.on("end", () => {
    if (request.method === "PUT") {
      response.writeHead(204).end();
    } else {
      const body = bodyOf(request.url);
      response
        .writeHead(200, { "Content-Type": "text/plain", "Content-Length": body.length })
        .end(body);
    }
  });
});
server.listen(0, "127.0.0.1", () => {
  // A server on a TCP port has an address object.
  console.log((server.address() as AddressInfo).port);
});
