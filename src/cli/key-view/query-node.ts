import { KvError } from "../../core/errors.ts";
import { CliError, EXIT } from "../exit-code.ts";

/** Awaits a node's response. If the endpoint does not support the request, the error says which endpoint to use. */
export async function queryNode<T>(request: Promise<T>): Promise<T> {
  try {
    return await request;
  } catch (error) {
    if (!(error instanceof KvError)) throw error;
    if (error.code !== "route-not-found" && error.code !== "parameter-invalid") throw error;
    throw new CliError(
      EXIT.usage,
      `this endpoint cannot show where a key is stored: ${error.message}`,
      "Proxies do not forward this request, and older nodes do not support it: pass the client port of a node with -e.",
    );
  }
}
