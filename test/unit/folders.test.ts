import { readdirSync, readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { expect, test } from "vitest";

/** An import from one module to another. */
interface Dependency {
  readonly from: string;
  readonly to: string;
  readonly description: string;
}

function filesOf(folder: string): readonly string[] {
  return readdirSync(folder, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map(({ parentPath, name }) => join(parentPath, name));
}

/** The two entries, files or folders, through which a file imports another in the folder that contains both. */
function entriesOf(file: string, imported: string): Pick<Dependency, "from" | "to"> {
  const [from, to] = [file.split("/"), imported.split("/")];
  const depth = from.findIndex((name, i) => name !== to[i]) + 1;
  return { from: from.slice(0, depth).join("/"), to: to.slice(0, depth).join("/") };
}

function dependenciesOf(file: string): readonly Dependency[] {
  return [...readFileSync(file, "utf8").matchAll(/(?:from |import |import\()"(\.[^"]+)"/g)]
    .map(([, path = ""]) => join(dirname(file), path))
    .map((imported) => ({
      ...entriesOf(file, imported),
      description: `${file} imports ${imported}`,
    }))
    .filter(({ from, to }) => from !== to);
}

/** The shortest chain of imports between two modules, or undefined if there is none. */
function shortestPath(
  from: string,
  to: string,
  edges: readonly Dependency[],
): readonly Dependency[] | undefined {
  const paths = new Map<string, readonly Dependency[]>([[from, []]]);
  // Breadth-first search: a Map iterator also visits entries that are added during the loop.
  for (const [current, path] of paths) {
    for (const edge of edges) {
      if (edge.from === current && !paths.has(edge.to)) paths.set(edge.to, [...path, edge]);
    }
  }
  return paths.get(to);
}

test("the entries of a folder in src or bench have no import cycle", () => {
  const byModulePair = new Map<string, Dependency[]>();
  for (const edge of ["src", "bench"].flatMap(filesOf).flatMap(dependenciesOf)) {
    const pair = `${edge.from} ${edge.to}`;
    byModulePair.set(pair, [...(byModulePair.get(pair) ?? []), edge]);
  }
  // Report the dependency with the fewest imports, since it most likely caused the cycle.
  const edges = [...byModulePair.values()]
    .toSorted((a, b) => a.length - b.length)
    .flatMap((one) => one.slice(0, 1));
  const cycles = edges.flatMap((edge) => {
    const returnPath = shortestPath(edge.to, edge.from, edges);
    const chain = returnPath?.map(({ description }) => description).join(", and ");
    return chain === undefined ? [] : [`${edge.description}, which forms a cycle: ${chain}`];
  });
  expect(cycles.slice(0, 1)).toEqual([]);
});
