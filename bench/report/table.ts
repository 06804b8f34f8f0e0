/** A Markdown table, padded as the formatter does. Each column begins with its heading. */
export function markdownTable(columns: readonly (readonly string[])[]): string {
  const padded = columns.map((cells) => {
    const width = Math.max(...cells.map(({ length }) => length));
    return cells.toSpliced(1, 0, "-".repeat(width)).map((text) => text.padEnd(width));
  });
  const line = (row: number): string => `| ${padded.map((cells) => cells[row]).join(" | ")} |`;
  return (padded[0] ?? []).map((_, row) => line(row)).join("\n");
}
