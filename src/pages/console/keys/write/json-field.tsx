import { formattedJson, jsonProblem } from "../value/content/json-parts.ts";
import { TextField } from "./text-field.tsx";

/** With each letter that is typed into a longer text the page would hesitate. */
const FORMATTED_MAX = 100_000;

interface JsonFieldProps {
  readonly label: string;
  readonly text: string;
  readonly onChange: (text: string) => void;
}

/** A value that is text, and perhaps JSON. Programs write it in a single line, which nobody can read. */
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
