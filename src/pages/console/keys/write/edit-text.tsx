import { useState } from "preact/hooks";
import type { Bucket } from "../../../../client/calls/bucket-calls.ts";
import { contentsOf } from "../../../../client/responses/reading.ts";
import type { Conflict, Found } from "../../../../client/responses/reading.ts";
import type { ByteText } from "../names/byte-text.ts";
import { jsonProblem } from "../value/content/json-parts.ts";
import { ContentTypeField } from "./content-type-field.tsx";
import { textDraft } from "./draft.ts";
import { JsonField } from "./json-field.tsx";
import { edited } from "./line-ends.ts";
import type { Editable } from "./line-ends.ts";
import { useWrite } from "./use-write.ts";
import { ValueForm } from "./value-form.tsx";

interface EditTextProps {
  readonly bucket: Bucket;
  readonly keyName: ByteText;
  readonly seen: Found | Conflict;
  readonly text: Editable;
  readonly label?: string;
  /** The label of the submit button. */
  readonly action?: string;
  readonly onDone: () => void;
  readonly onCancel: () => void;
}

/** The editor for a text value. */
export function EditText(props: EditTextProps) {
  const { bucket, keyName, seen, text, label = "Value", action = "Save", onDone, onCancel } = props;
  const previousType = contentsOf(seen)[0]?.contentType ?? "";
  const [typed, setTyped] = useState(text.text);
  const [contentType, setContentType] = useState(previousType);
  const writing = useWrite(onDone);
  const { name, mode } = bucket;
  const draft = textDraft(edited(typed, text), contentType);
  return (
    <ValueForm
      bucket={bucket}
      seen={seen}
      draft={draft}
      writing={writing}
      action={action}
      isChanged={typed !== text.text || contentType !== previousType}
      onSave={(content, now = seen) =>
        void writing.write({ bucket: name, key: keyName, mode, seen: now, content })
      }
      onCancel={onCancel}
    >
      <JsonField label={label} text={typed} onChange={setTyped} />
      {draft.warning === undefined && <JsonWarning before={text.text} now={typed} />}
      <ContentTypeField value={contentType} previous={previousType} onChange={setContentType} />
    </ValueForm>
  );
}

/** Warns if an edit turns valid JSON into invalid JSON, which would break its readers. */
function JsonWarning({ before, now }: { before: string; now: string }) {
  const problem = jsonProblem(now);
  if (problem === undefined || jsonProblem(before) !== undefined) return null;
  return (
    <p class="small warning" role="status">
      The value is no longer valid JSON: {problem}
    </p>
  );
}
