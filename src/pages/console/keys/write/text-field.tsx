import { useFocus } from "./use-focus.ts";

/** The textarea grows with its text, within these limits. */
const ROWS_MIN = 6;
const ROWS_MAX = 20;

export interface TextFieldProps {
  readonly label: string;
  readonly text: string;
  /** Whether the field gets the initial focus. */
  readonly isFirst?: boolean;
  readonly onChange: (text: string) => void;
}

export function TextField({ label, text, isFirst = false, onChange }: TextFieldProps) {
  const field = useFocus<HTMLTextAreaElement>(isFirst);
  const lines = text.split("\n", ROWS_MAX).length + 1;
  return (
    <label>
      <span>{label}</span>
      <textarea
        ref={field}
        rows={Math.min(ROWS_MAX, Math.max(ROWS_MIN, lines))}
        spellcheck={false}
        value={text}
        onInput={({ currentTarget }) => onChange(currentTarget.value)}
      />
    </label>
  );
}
