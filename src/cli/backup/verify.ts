import { Progress } from "../rows/progress.ts";
import type { Shell } from "../shell.ts";
import type { Chain } from "./chain.ts";

interface VerifyOptions {
  readonly signal: AbortSignal;
  /** Called after each block, with its row count and the total bytes read so far. */
  readonly onRead: (read: { readonly rows: number; readonly end: number }) => void;
}

/** Compares each block of all files with its checksum. @throws Damaged */
export async function verifyChain(
  { files }: Pick<Chain, "files">,
  { signal, onRead }: VerifyOptions,
): Promise<void> {
  let end = 0;
  for (const file of files) {
    for (const block of file.manifest.blocks) {
      signal.throwIfAborted();
      end += (await file.check(block)).length;
      onRead({ rows: block.rows, end });
    }
  }
}

/** `verifyChain` with a progress bar on a terminal. */
export async function verifyShown(
  chain: Pick<Chain, "files">,
  { quiet, shell }: { readonly quiet: boolean; readonly shell: Shell },
): Promise<void> {
  const bytes = chain.files.reduce((sum, file) => sum + file.bytes, 0);
  const progress = await Progress.open({ bytes, verb: "verify", quiet }, shell);
  try {
    await verifyChain(chain, { signal: shell.signal, onRead: (read) => progress.row(read) });
  } finally {
    progress.close();
  }
}
