import { useState } from "preact/hooks";
import type { ValueVersion } from "../../../../client/calls/history-calls.ts";
import type { ReadResult } from "../../../../client/responses/reading.ts";
import { Dialog } from "../../../parts/dialog.tsx";
import type { KeyChangeProps } from "../write/key-update.ts";
import { startWrite } from "../write/start-write.ts";
import { DifferenceView } from "./difference-view.tsx";

export interface Restoring {
  readonly version: Extract<ValueVersion, { kind: "value" }>;
  /** The key when the dialog opened. The write replaces nothing newer. */
  readonly seen: ReadResult;
}

type RestoreProps = KeyChangeProps & Restoring & { readonly onClose: () => void };

export function RestoreVersion({ bucket, keyName, version, seen, onDone, onClose }: RestoreProps) {
  const { value, contentType, contentEncoding, expiresAt, lastModified } = version;
  // One write id, so that a second click is an idempotent retry.
  const [write] = useState(() => {
    const expiry = expiresAt === undefined ? { ttlSeconds: null } : { keptExpiry: expiresAt };
    const content = { value, contentType, contentEncoding, ...expiry };
    return startWrite({ bucket: bucket.name, key: keyName, mode: bucket.mode, seen, content });
  });
  const act = async (): Promise<void> => {
    await write.send();
    onDone();
  };
  return (
    <Dialog title="Restore this version?" action="Restore" onAct={act} onClose={onClose}>
      <p>
        The value of {new Date(lastModified).toLocaleString()} is written as a new version
        {seen.kind === "siblings" && `, in place of ${seen.siblings.length} siblings`}. What it
        replaces stays in the history.
      </p>
      <DifferenceView from={seen.kind === "value" ? seen : undefined} to={version} />
    </Dialog>
  );
}
