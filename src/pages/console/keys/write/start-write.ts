import { hex } from "../../../../core/encoding/bytes.ts";
import { sendRequest, NoResponse, Refusal } from "../../../parts/request.ts";
import { base64urlOf } from "../names/byte-text.ts";
import { REQUEST_TIMEOUT_MS } from "../timeout.ts";
import { readKey } from "../value/read-key.ts";
import { Write, type Attempt, type WriteCalls, type WritePlan } from "./write.ts";

const CALLS: WriteCalls = {
  read: (plan) => readKey(plan),
  write: async ({ bucket, key, content }, headers) => {
    const ttl = content?.ttlSeconds === undefined ? "" : `&ttl=${content.ttlSeconds}`;
    const sent = new Headers(headers);
    if (content?.contentType !== undefined) sent.set("Content-Type", content.contentType);
    if (content?.contentEncoding !== undefined) {
      sent.set("Content-Encoding", content.contentEncoding);
    }
    try {
      await sendRequest(
        `v1/kv64/${bucket}/${base64urlOf(key)}?timeout=${REQUEST_TIMEOUT_MS}${ttl}`,
        {
          method: content === undefined ? "DELETE" : "PUT",
          body: content === undefined ? null : new Uint8Array(content.value),
          headers: sent,
        },
      );
      return { kind: "written" };
    } catch (error) {
      return { kind: kindOf(error), error };
    }
  },
};

export function startWrite(plan: WritePlan): Write {
  return new Write(plan, newWriteId(), CALLS);
}

export function newWriteId(): string {
  return hex(crypto.getRandomValues(new Uint8Array(12)));
}

export function kindOf(error: unknown): Exclude<Attempt["kind"], "written"> {
  if (error instanceof NoResponse) return "in-doubt";
  if (!(error instanceof Refusal)) return "failed";
  if (error.code === "condition-unmet") return "unmet";
  return error.problem["outcome"] === "unknown" ? "in-doubt" : "failed";
}

/**
 * Sends a write from a dialog, which shows the error and stays open.
 *
 * @param button the label of the button that retries the write
 */
export async function sendFromDialog(
  write: Pick<Write, "send" | "isOutcomeUnknown">,
  button: string,
): Promise<void> {
  try {
    await write.send();
  } catch (error) {
    if (!write.isOutcomeUnknown) throw error;
    const why = error instanceof Error ? error.message : String(error);
    throw new Error(
      `${why}. The outcome of the write is unknown. Click ${button} again to retry; the retry is idempotent.`,
      { cause: error },
    );
  }
}
