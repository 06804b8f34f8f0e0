interface OptionsProps<T extends string> {
  readonly name: string;
  readonly all: readonly T[];
  readonly words: Readonly<Record<T, string>>;
  readonly chosen: T;
  readonly onChoose: (chosen: T) => void;
}

/** A radio group in which each option has a description. */
export function Options<T extends string>({ name, all, words, chosen, onChoose }: OptionsProps<T>) {
  return (
    <fieldset>
      <legend>{name}</legend>
      {all.map((option) => (
        <label key={option}>
          <input
            type="radio"
            name={name}
            checked={option === chosen}
            onChange={() => onChoose(option)}
          />
          <span>
            <b>{option}</b> <span class="soft small">{words[option]}</span>
          </span>
        </label>
      ))}
    </fieldset>
  );
}
