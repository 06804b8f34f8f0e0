import { IncomingMessage } from "node:http";
import { Socket } from "node:net";

/** A request as node:http hands it over: names as sent in rawHeaders, lower-cased in headers. */
export function requestWith(headers: Readonly<Record<string, string>>): IncomingMessage {
  const request = new IncomingMessage(new Socket());
  for (const [name, value] of Object.entries(headers)) {
    request.rawHeaders.push(name, value);
    request.headers[name.toLowerCase()] = value;
  }
  return request;
}
