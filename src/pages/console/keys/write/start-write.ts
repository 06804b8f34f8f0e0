import { hex } from "../../../../core/encoding/bytes.ts";
import { sendRequest } from "../../../parts/request.ts";
import { base64urlOf } from "../names/byte-text.ts";
import { REQUEST_TIMEOUT_MS } from "../timeout.ts";
import { readKey } from "../value/read-key.ts";
import { expiryParameters } from "./expiry/expiry.ts";
import { Write, type Attempt, type WriteCalls, type WritePlan } from "./write.ts";
import { KeyWriter } from "./key-writer.ts";
import { isOutcomeUnknown, Refusal } from "../../../parts/errors.ts";

const CALLS: WriteCalls = {
  read: (plan) => readKey(plan),
  write: async (plan, headers) => {
    const { bucket, key, content } = plan;
    const sent = new Headers(headers);
    if (content?.contentType !== undefined) sent.set("Content-Type", content.contentType);
    if (content?.contentEncoding !== undefined) {
      sent.set("Content-Encoding", content.contentEncoding);
    }
    try {
      const response = await sendRequest(
        `v1/kv64/${bucket}/${base64urlOf(key)}?timeout=${REQUEST_TIMEOUT_MS}${expiryParameters(plan)}`,
        {
          method: content === undefined ? "DELETE" : "PUT",
          body: content === undefined ? null : new Uint8Array(content.value),
          headers: sent,
        },
      );
      return { kind: "written", context: response.headers.get("KV-Context") ?? undefined };
    } catch (error) {
      return { kind: kindOf(error), error };
    }
  },
};

export function startWrite(plan: WritePlan): Write {
  return new Write(plan, newWriteId(), CALLS);
}

export function newKeyWriter(): KeyWriter {
  return new KeyWriter(CALLS, newWriteId);
}

export function newWriteId(): string {
  return hex(crypto.getRandomValues(new Uint8Array(12)));
}

export function kindOf(error: unknown): Exclude<Attempt["kind"], "written"> {
  if (error instanceof Refusal && error.code === "condition-unmet") return "unmet";
  return isOutcomeUnknown(error) ? "in-doubt" : "failed";
}
