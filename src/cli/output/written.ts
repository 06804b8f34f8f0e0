import type { Written } from "../../client/responses/results.ts";
import { Interrupted } from "../exit-code.ts";
import { keyFields } from "./json-bytes.ts";
import type { Output } from "./output.ts";

/** Chooses the write id before the write is sent, so that a user who interrupts it can be shown how to retry it. */
export async function withWriteId(
  { writeId: given }: { readonly writeId?: string },
  write: (identity: { writeId: string; repeats: boolean }) => Promise<Written>,
): Promise<Written> {
  const writeId = given ?? crypto.randomUUID();
  try {
    return await write({ writeId, repeats: given !== undefined });
  } catch (error) {
    throw error instanceof Interrupted ? new Interrupted(error.message, { writeId }) : error;
  }
}

/** What a command says after a write was acknowledged. */
export async function reportWritten(
  output: Output,
  {
    bucket,
    key,
    written,
    note,
  }: { bucket: string; key: Uint8Array; written: Written; note: string },
): Promise<void> {
  const { writeId, etag, context, quorum, attempts } = written;
  if (output.forPrograms) {
    const of = { writeId, etag: etag ?? null, context: context ?? null };
    await output.json({ bucket, ...keyFields(key), ...of, quorum, attempts });
    return;
  }
  const tries = attempts === 1 ? "" : ` after ${attempts} attempts`;
  await output.note(`${note}: ${quorum.acked} acknowledged, ${quorum.needed} needed${tries}`);
}
