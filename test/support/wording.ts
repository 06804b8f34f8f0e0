const PHRASE_WORDS = 3;

/** Whether the detail repeats its title, next to which it is printed. Three words in a row are a repetition. */
export function repeatsTitle({ title, detail }: { title: string; detail: string }): boolean {
  const words = title.toLowerCase().split(" ");
  const phrases = words
    .slice(PHRASE_WORDS - 1)
    .map((_, at) => words.slice(at, at + PHRASE_WORDS).join(" "));
  return phrases.some((phrase) => detail.toLowerCase().includes(phrase));
}
