import type { FeedStatus } from "../../client/client.ts";
import { errorLine, type Output } from "../output/output.ts";

const NOTES = {
  current: "caught up",
  behind: "fallen behind; catching up",
  partial: "some partitions have no quorum; their changes will follow when it returns",
} as const;

/**
 * Tells the user of `kv watch` when its state changes. It starts out behind, which needs no note.
 * @param notesStart whether to note the first time that it has caught up
 */
export function statusNotes(
  output: Output,
  { notesStart }: { readonly notesStart: boolean },
): (status: FeedStatus) => void {
  let state: FeedStatus["state"] = notesStart ? "behind" : "current";
  return (status) => {
    if (status.state === state) return;
    ({ state } = status);
    const note =
      status.state === "retrying"
        ? `${errorLine(status.error)}; retrying the watch`
        : NOTES[status.state];
    // A callback cannot wait, and the next line of output meets the same failure.
    output.note(note).catch(() => {});
  };
}
