import { useMemo } from "preact/hooks";
import type { ReadResult } from "../../../../client/responses/reading.ts";
import { Dialog } from "../../../parts/dialog.tsx";
import type { KeyChangeProps } from "./key-update.ts";
import { labelOf } from "../names/label.ts";
import { startWrite } from "./start-write.ts";

interface DeleteKeyProps extends KeyChangeProps {
  readonly seen: ReadResult;
  readonly onClose: () => void;
}

export function DeleteKey({ bucket, keyName, seen, onDone, onClose }: DeleteKeyProps) {
  const { name, mode } = bucket;
  // Reuse the write id, so that a second click is an idempotent retry.
  const write = useMemo(
    () => startWrite({ bucket: name, key: keyName, mode, seen, content: undefined }),
    [name, keyName, mode, seen],
  );
  const act = async (): Promise<void> => {
    await write.send();
    onDone();
  };
  return (
    <Dialog title="Delete this key?" action="Delete" isDangerous onAct={act} onClose={onClose}>
      <p class="mono">{labelOf(keyName)}</p>
      {seen.kind === "value" && seen.lease && (
        <p>
          <strong>This is a held lock.</strong> Deleting it allows a second holder.
        </p>
      )}
      <p>
        {mode === "siblings"
          ? "This deletes the values shown. Concurrent writes by other clients are kept."
          : bucket.historySeconds
            ? "You can restore it from the History tab."
            : "This cannot be undone."}
      </p>
    </Dialog>
  );
}
