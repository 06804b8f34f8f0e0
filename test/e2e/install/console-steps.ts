export interface Step {
  readonly command: string;
  readonly output: string;
}

/** Every `$` line in the page's console blocks, with its indented continuation lines and its output. */
export function stepsOf(page: string): readonly Step[] {
  return [...page.matchAll(/^```console\n(.*?)^```$/gms)].flatMap(([, block = ""]) =>
    block
      .split(/^\$ /m)
      .slice(1)
      .map((step) => {
        const [command = "", ...lines] = step.split(/\n(?! {4})/);
        return { command, output: lines.join("\n") };
      }),
  );
}

/** Removes what depends on the port's length or on timing: column widths, retries, and an early third response. */
export function normalised(output: string): string {
  return output
    .replace(/ after \d+ attempts/g, "")
    .replaceAll("3 acknowledged, 2 needed", "2 acknowledged, 2 needed")
    .replaceAll("needed=2, acked=3", "needed=2, acked=2")
    .trim()
    .split("\n")
    .map((line) => `${line.trim().replace(/ +/g, " ")}\n`)
    .join("");
}

/** `…` matches any text within its line; alone on a line, it matches any number of lines. */
export function patternOf(output: string): RegExp {
  const source = normalised(output)
    .replace(/[\\^$.*+?()[\]{}|]/g, "\\$&")
    .replace(/^…\n/gm, "(?:.*\\n)*")
    .replaceAll("…", ".*");
  return new RegExp(`^${source}$`);
}
