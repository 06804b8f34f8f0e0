interface ContentTypeFieldProps {
  readonly value: string;
  /** The type of the value that is replaced; undefined: there is none. */
  readonly previous: string | undefined;
  readonly onChange: (contentType: string) => void;
}

/** The content type that a write will store, with a warning if it differs from the current one. */
export function ContentTypeField({ value, previous, onChange }: ContentTypeFieldProps) {
  return (
    <div>
      <label>
        <span>Content type</span>
        <input
          class="mono"
          autocomplete="off"
          spellcheck={false}
          value={value}
          onInput={({ currentTarget }) => onChange(currentTarget.value)}
        />
      </label>
      {previous !== undefined && previous !== value.trim() && (
        <p class="small warning" role="status">
          This changes the content type from {previous}.
        </p>
      )}
    </div>
  );
}
