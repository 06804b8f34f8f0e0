import { useMemo, useState } from "preact/hooks";
import { Dialog } from "../../../../parts/dialog.tsx";
import { Refusal } from "../../../../parts/request.ts";
import { ExpiryFields } from "./expiry-fields.tsx";
import { ttlSecondsOf, type Expiry } from "./expiry.ts";
import { KeyUpdate, type UpdateDialogProps } from "../key-update.ts";
import { sendFromDialog, startWrite } from "../start-write.ts";

/** Changes the expiry of a value by a touch in a `strong` bucket, and otherwise by rewriting it. */
export function ExpiryDialog({ bucket, keyName, seen, onDone, onClose }: UpdateDialogProps) {
  const [expiry, setExpiry] = useState<Expiry>({ kind: "after", count: 1, unit: "hours" });
  const { name, mode, ttlSeconds: bucketTtl } = bucket;
  const isTouch = mode === "strong";
  // Reuse the write ids, so that a second click is an idempotent retry.
  const { touch, rewrite } = useMemo(() => {
    const ttlSeconds = ttlSecondsOf(expiry, Date.now());
    const query = `ttl=${(expiry.kind === "bucket" ? bucketTtl : ttlSeconds) ?? "none"}`;
    const content = { ...seen, ttlSeconds };
    return {
      touch: new KeyUpdate({ bucket: name, key: keyName, method: "PATCH", query }),
      rewrite: startWrite({ bucket: name, key: keyName, mode, seen, content }),
    };
  }, [name, keyName, mode, bucketTtl, seen, expiry]);
  const act = async (): Promise<void> => {
    try {
      await sendFromDialog(isTouch ? touch : rewrite, "Save");
    } catch (error) {
      // Touch needs a finalised upgrade. The rewrite is conditional, but cannot override the bucket's TTL.
      const isUnsupported = error instanceof Refusal && error.code === "upgrade-incomplete";
      if (!isUnsupported || expiry.kind === "never") throw error;
      await sendFromDialog(rewrite, "Save");
    }
    onDone();
  };
  return (
    <Dialog title="Change expiry" action="Save" onAct={act} onClose={onClose}>
      <ExpiryFields
        bucket={bucket}
        currentExpiry={undefined}
        canRemove={isTouch}
        expiry={expiry}
        onChange={setExpiry}
      />
      <p class="soft small">
        {isTouch
          ? "This changes only the expiry, so no concurrent write is lost."
          : "This rewrites the same value with the new expiry."}
      </p>
    </Dialog>
  );
}
