import { useState } from "preact/hooks";
import { contentsOf, type Conflict, type Found } from "../../../../client/responses/reading.ts";
import type { KeyChangeProps } from "./key-update.ts";
import { formattedJson, jsonProblem } from "../value/content/json-parts.ts";
import { ContentTypeField } from "./content-type-field.tsx";
import { textDraft } from "./draft.ts";
import { edited, type Editable } from "./line-ends.ts";
import { TextField, type TextFieldProps } from "./text-field.tsx";
import { useWrite } from "./use-write.ts";
import { ValueForm } from "./value-form.tsx";

interface EditTextProps extends KeyChangeProps {
  readonly seen: Found | Conflict;
  readonly text: Editable;
  readonly label?: string;
  /** The label of the submit button. */
  readonly action?: string;
  readonly onCancel: () => void;
}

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
      onSave={(content, overwritten) =>
        writing.send({ bucket: name, key: keyName, mode, seen, overwritten, content })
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

/** Longer texts are not formatted, because doing so on every keystroke would make typing lag. */
const FORMATTED_MAX = 100_000;

type JsonFieldProps = Pick<TextFieldProps, "label" | "text" | "onChange">;

/** A text field with a Format button for JSON, which programs usually store on one line. */
function JsonField({ label, text, onChange }: JsonFieldProps) {
  const isJson = text.length <= FORMATTED_MAX && jsonProblem(text) === undefined;
  const formatted = isJson ? formattedJson(text) : text;
  return (
    <div>
      <TextField isFirst label={label} text={text} onChange={onChange} />
      {formatted !== text && (
        <button type="button" class="plain small" onClick={() => onChange(formatted)}>
          Format
        </button>
      )}
    </div>
  );
}
