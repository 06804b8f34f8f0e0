import "./prose.css";

/** Longer words, such as address lists, may wrap. */
const WORD_MAX = 24;

/** Renders a message in which `commands` are enclosed in backticks. */
export function Prose({ text }: { text: string }) {
  // The parts at odd indexes were between backticks.
  return (
    <>
      {text.split("`").map((part, at) => (at % 2 === 1 ? <Command key={at} text={part} /> : part))}
    </>
  );
}

function Command({ text }: { text: string }) {
  return (
    <code>
      {text.split(/( )/).map((word, at) => (
        <span key={at} class={word.length > 1 && word.length <= WORD_MAX ? "word" : undefined}>
          {word}
        </span>
      ))}
    </code>
  );
}
