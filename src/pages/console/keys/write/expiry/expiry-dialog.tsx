import { useMemo, useState } from "preact/hooks";
import { Dialog } from "../../../../parts/dialog.tsx";
import { ExpiryFields } from "./expiry-fields.tsx";
import { lifetimeOf, type Expiry } from "./expiry.ts";
import { KeyUpdate, type UpdateDialogProps } from "../key-update.ts";
import { startWrite } from "../start-write.ts";

/** Changes the expiry of a value by a touch in a `strong` bucket, and otherwise by rewriting it. */
export function ExpiryDialog({ bucket, keyName, seen, onDone, onClose }: UpdateDialogProps) {
  const [expiry, setExpiry] = useState<Expiry>({ kind: "after", count: 1, unit: "hours" });
  const { name, mode, ttlSeconds: bucketTtl } = bucket;
  const isTouch = mode === "strong";
  // Reuse the write id, so that a second click is an idempotent retry.
  const write = useMemo(() => {
    const { ttlSeconds } = lifetimeOf(expiry);
    const address = { bucket: name, key: keyName };
    if (!isTouch) return startWrite({ ...address, mode, seen, content: { ...seen, ttlSeconds } });
    const query = `ttl=${(expiry.kind === "bucket" ? bucketTtl : ttlSeconds) ?? "none"}`;
    return new KeyUpdate({ ...address, method: "PATCH", query });
  }, [name, keyName, mode, isTouch, bucketTtl, seen, expiry]);
  const act = async (): Promise<void> => {
    await write.send();
    onDone();
  };
  return (
    <Dialog title="Change expiry" action="Save" onAct={act} onClose={onClose}>
      <ExpiryFields
        bucket={bucket}
        currentExpiry={undefined}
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
