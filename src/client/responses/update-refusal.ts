import { KvError } from "../../core/errors.ts";
import { refusalOf, type HttpResponse, type Refusal } from "./response.ts";

/** Like {@link refusalOf}, but explains the 405 with which an older node or proxy rejects a touch or an increment. */
export function updateRefusalOf(response: HttpResponse, op: "touch" | "increment"): Refusal {
  const refusal = refusalOf(response);
  const { error } = refusal;
  return error.code === "method-not-allowed"
    ? { ...refusal, error: unsupported(op, error) }
    : refusal;
}

export function unsupported(op: "touch" | "increment", error: KvError): KvError {
  const detail = `this endpoint does not support ${op}, which needs release 0.6.0: upgrade the nodes and the proxy's configuration`;
  return new KvError(error.code, detail, error.data, { cause: error });
}
