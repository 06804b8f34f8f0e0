import { useMemo, useState } from "preact/hooks";
import type { Bucket } from "../../../../client/calls/bucket-calls.ts";
import { mergedContentOf } from "../../../../client/crdt/read.ts";
import { type Absent, type ReadResult, isSame } from "../../../../client/responses/reading.ts";
import { Notice } from "../../../parts/notice.tsx";
import { MergedValue } from "../merged/merged-value.tsx";
import type { ByteText } from "../names/byte-text.ts";
import { Outdated, Pending } from "../pending.tsx";
import { Siblings } from "../siblings/siblings.tsx";
import type { AboutValue, Action } from "../value/about-value.ts";
import { SingleValue } from "./single-value.tsx";
import { useReading } from "../value/use-reading.ts";
import { ReplaceValue } from "../write/replace-value.tsx";
import { canWrite } from "../../node/user.ts";
import { absenceText } from "../value/format.ts";

interface KeyValueProps {
  readonly bucket: Bucket;
  readonly keyName: ByteText;
}

/** The Value tab. It updates when the key changes, except during an edit. */
export function KeyValue({ bucket, keyName }: KeyValueProps) {
  const { value, error, reload } = useReading({ bucket: bucket.name, key: keyName });
  // An edit is based on the value at its start, so that a concurrent change does not discard the typed text.
  const [begun, setBegun] = useState<{ readonly action: Action; readonly seen: ReadResult }>();
  const reading = begun?.seen ?? value;
  if (reading === undefined) return <Pending error={error} onRetry={reload} />;
  const hasChanged = value !== undefined && !isSame(reading, value);
  return (
    <div class="stack">
      {/* During an edit, the write reports its own error. */}
      {error !== null && begun === undefined && <Outdated error={error} />}
      {hasChanged && begun?.action !== "add" && (
        <Notice tone="warn">This key has changed since you started editing.</Notice>
      )}
      <Shown
        bucket={bucket}
        keyName={keyName}
        reading={reading}
        action={begun?.action}
        onAction={(action) => setBegun(action && { action, seen: reading })}
        onChanged={() => {
          setBegun(undefined);
          reload();
        }}
      />
    </div>
  );
}

function Shown({ reading, ...about }: AboutValue & { readonly reading: ReadResult }) {
  const merged = useMemo(() => mergedContentOf(reading), [reading]);
  if (merged !== undefined && reading.kind !== "absent")
    return <MergedValue {...about} reading={reading} merged={merged} />;
  switch (reading.kind) {
    case "absent":
      return <NoValue {...about} absent={reading} />;
    case "value":
      return <SingleValue {...about} found={reading} />;
    case "siblings":
      return <Siblings {...about} conflict={reading} />;
  }
}

/** Shown for a key without a value, with a button to set one. */
function NoValue(props: AboutValue & { readonly absent: Absent }) {
  const { bucket, keyName, absent, action, onAction, onChanged } = props;
  return (
    <>
      <Notice tone="quiet">
        <strong>This key has no value.</strong> {absenceText(absent)}
      </Notice>
      {action === undefined ? (
        canWrite(bucket.name, keyName) && (
          <div>
            <button type="button" onClick={() => onAction("replace")}>
              Set value
            </button>
          </div>
        )
      ) : (
        <ReplaceValue
          bucket={bucket}
          keyName={keyName}
          seen={absent}
          onDone={onChanged}
          onCancel={() => onAction(undefined)}
        />
      )}
    </>
  );
}
