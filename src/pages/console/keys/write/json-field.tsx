import { formattedJson, jsonProblem } from "../value/content/json-parts.ts";
import { TextField } from "./text-field.tsx";

/** Longer texts are not formatted, because doing so on every keystroke would make typing lag. */
const FORMATTED_MAX = 100_000;

interface JsonFieldProps {
  readonly label: string;
  readonly text: string;
  readonly onChange: (text: string) => void;
}

/** A text field with a Format button for JSON, which programs usually store on one line. */
export function JsonField({ label, text, onChange }: JsonFieldProps) {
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
