import { useState } from "preact/hooks";
import { Dialog } from "../../../parts/dialog.tsx";
import { removeBucket } from "./bucket-list.ts";

/** Confirms the removal of a bucket. Removal is irreversible, so the user must type the name. */
export function RemoveBucket({
  name,
  onClose,
}: {
  readonly name: string;
  readonly onClose: () => void;
}) {
  const [typed, setTyped] = useState("");
  return (
    <Dialog
      title={`Permanently remove bucket '${name}'?`}
      action="Remove bucket and keys"
      isDangerous
      onAct={() => removeBucket(name)}
      onClose={onClose}
    >
      <p>
        This removes the bucket and all its keys, and cannot be undone. The name can be reused once
        the keys are purged from all nodes, after an hour or two.
      </p>
      <label>
        <span>Type the bucket's name to confirm</span>
        <input
          required
          autocomplete="off"
          spellcheck={false}
          pattern={name.replaceAll(".", "\\.")}
          title={`Bucket name: ${name}`}
          value={typed}
          onInput={({ currentTarget }) => setTyped(currentTarget.value)}
        />
      </label>
    </Dialog>
  );
}
