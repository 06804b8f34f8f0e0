import type { WriteResult } from "../../client/responses/results.ts";
import { Interrupted } from "../exit-code.ts";
import { keyFields } from "./json-bytes.ts";
import type { Output } from "./output.ts";

/** Chooses the write id before the write is sent, so that a user who interrupts it can be shown how to retry it. */
export async function withWriteId<T>(
  { writeId: explicit, newWriteId }: { readonly writeId?: string; readonly newWriteId?: string },
  write: (identity: { writeId: string; isRetry: boolean }) => Promise<T>,
): Promise<T> {
  const writeId = explicit ?? newWriteId ?? crypto.randomUUID();
  try {
    return await write({ writeId, isRetry: explicit !== undefined });
  } catch (error) {
    throw error instanceof Interrupted ? new Interrupted(error.message, { writeId }) : error;
  }
}

interface Report {
  readonly bucket: string;
  readonly key: Uint8Array;
  readonly written: Omit<WriteResult, "context"> & Partial<Pick<WriteResult, "context">>;
  /** For people. */
  readonly note?: string;
  /** For programs, in addition to the fields of every write. */
  readonly fields?: object;
}

export async function reportWritten(
  output: Output,
  { bucket, key, written, note = "written", fields }: Report,
): Promise<void> {
  const { writeId, etag, context, quorum, attempts } = written;
  if (output.forPrograms) {
    const of = { writeId, etag: etag ?? null, context: context ?? null };
    await output.json({ bucket, ...keyFields(key), ...fields, ...of, quorum, attempts });
    return;
  }
  const tries = attempts === 1 ? "" : ` after ${attempts} attempts`;
  await output.note(`${note}: ${quorum.acked} acknowledged, ${quorum.needed} needed${tries}`);
}
