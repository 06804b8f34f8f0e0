import type { Found } from "../../../../client/responses/reading.ts";
import { counterOf } from "../../../../core/version/strong/counter.ts";
import type { ByteText } from "../names/byte-text.ts";
import { labelOf } from "../names/label.ts";
import { AddToCounter } from "../write/add-to-counter.tsx";
import { DeleteKey } from "../write/delete-key.tsx";
import { EditText } from "../write/edit-text.tsx";
import { ExpiryDialog } from "../write/expiry/expiry-dialog.tsx";
import { editable } from "../write/line-ends.ts";
import { ReplaceValue } from "../write/replace-value.tsx";
import { canWrite } from "../../node/user.ts";
import type { AboutValue, Action } from "../value/about-value.ts";
import { decodeText } from "../value/content/charset.ts";
import { Content } from "../value/content/content.tsx";
import { ValueFacts } from "../value/value-facts.tsx";

export function SingleValue(props: AboutValue & { readonly found: Found }) {
  const { bucket, keyName, found, action, onAction, onChanged } = props;
  const text =
    found.contentEncoding === undefined ? decodeText(found.value, found.contentType) : undefined;
  const lines = text === undefined ? undefined : editable(text);
  const about = { bucket, keyName, seen: found };
  const end = (): void => onAction(undefined);
  return (
    <>
      <ValueFacts found={found} />
      {action === "edit" && lines !== undefined && (
        <EditText {...about} text={lines} onDone={onChanged} onCancel={end} />
      )}
      {action === "replace" && <ReplaceValue {...about} onDone={onChanged} onCancel={end} />}
      {action === "expiry" && <ExpiryDialog {...about} onDone={onChanged} onClose={end} />}
      {action === "add" && <AddToCounter {...about} onDone={onChanged} onClose={end} />}
      {action === "delete" && <DeleteKey {...about} onDone={onChanged} onClose={end} />}
      {action !== "edit" && action !== "replace" && (
        <>
          <Actions
            isWritable={canWrite(bucket.name, keyName)}
            canEdit={lines !== undefined}
            isCounter={bucket.mode === "strong" && counterOf(found) !== undefined}
            onAction={onAction}
            onDownload={() => download(keyName, found)}
          />
          <Content {...found} />
        </>
      )}
    </>
  );
}

interface ActionsProps {
  readonly isWritable: boolean;
  readonly canEdit: boolean;
  readonly isCounter: boolean;
  readonly onAction: (action: Action) => void;
  readonly onDownload: () => void;
}

function Actions({ isWritable, canEdit, isCounter, onAction, onDownload }: ActionsProps) {
  const downloadButton = (
    <button type="button" onClick={onDownload}>
      Download
    </button>
  );
  if (!isWritable) return <div class="row">{downloadButton}</div>;
  return (
    <div class="row">
      {canEdit && (
        <button type="button" class="primary" onClick={() => onAction("edit")}>
          Edit
        </button>
      )}
      {isCounter && (
        <button type="button" onClick={() => onAction("add")}>
          Add to counter
        </button>
      )}
      <button type="button" onClick={() => onAction("replace")}>
        Replace
      </button>
      <button type="button" onClick={() => onAction("expiry")}>
        Change expiry
      </button>
      {downloadButton}
      <button type="button" class="danger end" onClick={() => onAction("delete")}>
        Delete
      </button>
    </div>
  );
}

/** Saves the value as a file, byte for byte as it is stored. */
function download(key: ByteText, { value, contentType }: Pick<Found, "value" | "contentType">) {
  const type = contentType ?? "application/octet-stream";
  const url = URL.createObjectURL(new Blob([new Uint8Array(value)], { type }));
  const link = document.createElement("a");
  link.href = url;
  link.download =
    labelOf(key)
      .split("/")
      .findLast((part) => part !== "") ?? "value";
  link.click();
  // The download may start after a delay, so keep the URL valid for a while.
  setTimeout(() => URL.revokeObjectURL(url), 60_000);
}
