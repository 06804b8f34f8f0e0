import { utf8 } from "../encoding/bytes.ts";
import { DecodeError } from "../encoding/codec.ts";
import { fieldsOf, jsonOf } from "../encoding/json-fields.ts";
import { isErrorCode, KvError, type ErrorData } from "../errors.ts";

// JSON within messages between nodes. Mostly it is the error of a request that one node has forwarded to another, such
// as a write to its sequencer.

/** Encodes an error for the peer that relays it to a client. `reason` is not part of the peer wire format. */
export function errorBytes({ code, message, data }: KvError): Uint8Array {
  return utf8(JSON.stringify({ code, detail: message, data: { ...data, reason: undefined } }));
}

/** @throws DecodeError */
export function parseError(bytes: Uint8Array): KvError {
  const fields = fieldsOf(parseJson(bytes));
  const [code, detail, data] = ["code", "detail", "data"].map((name) => fields?.get(name));
  if (typeof code !== "string" || !isErrorCode(code) || typeof detail !== "string") {
    throw new DecodeError("invalid error");
  }
  return new KvError(code, detail, (data ?? {}) as ErrorData);
}

/** @throws DecodeError */
export function parseJson(bytes: Uint8Array): unknown {
  const json = jsonOf(bytes);
  if (json === undefined) throw new DecodeError("invalid JSON");
  return json;
}
