/** The column counts for a wide screen. The first one that leaves the fewest gaps in the last row wins. */
const CHOICES = [5, 4, 3] as const;

/** Returns the number of node cards per row. */
export function columnsFor(count: number): number {
  if (count <= CHOICES[0]) return Math.max(CHOICES[2], count);
  const empty = (columns: number): number => (columns - (count % columns)) % columns;
  return CHOICES.reduce((best, columns) => (empty(columns) < empty(best) ? columns : best));
}
