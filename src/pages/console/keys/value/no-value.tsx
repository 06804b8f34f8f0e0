import type { Absent } from "../../../../client/responses/reading.ts";
import { Notice } from "../../../parts/notice.tsx";
import { listChanged } from "../browse/list-changed.ts";
import { ReplaceValue } from "../write/replace-value.tsx";
import { canWrite } from "../../node/user.ts";
import type { AboutValue } from "./about-value.ts";
import { absenceText } from "./format.ts";

/** Shown for a key without a value, with a button to set one. */
export function NoValue(props: AboutValue & { readonly absent: Absent }) {
  const { bucket, keyName, absent, action, onAction, onChanged } = props;
  return (
    <>
      <Notice tone="quiet">
        <strong>This key has no value.</strong> {absenceText(absent)}
      </Notice>
      {action === undefined ? (
        canWrite(bucket.name) && (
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
          onDone={() => {
            listChanged();
            onChanged();
          }}
          onCancel={() => onAction(undefined)}
        />
      )}
    </>
  );
}
