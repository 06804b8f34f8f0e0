import { parseSync, Visitor, type ESTree } from "vite";
import { SeededRng } from "../../src/simulation/adapters/seeded-rng.ts";

const OPERATORS = ["flip", "boundary", "await", "off-by-one"] as const;

export interface Mutant {
  readonly operator: (typeof OPERATORS)[number];
  readonly file: string;
  readonly line: number;
  /** The offset of `original` in the file. */
  readonly start: number;
  readonly original: string;
  readonly replacement: string;
}

const FLIPPED = new Map(
  Object.entries({ "===": "!==", "!==": "===", "<": ">=", "<=": ">", ">": "<=", ">=": "<" }),
);
const SHIFTED = new Map(Object.entries({ "<": "<=", "<=": "<", ">": ">=", ">=": ">" }));
/** The last name in an expression that denotes a count. */
const COUNT = /(\.length|\.size|(count|quorum|majority|needed)\w*(\([^()]*\))?)$/i;

/** Every mutant of one file. */
export function mutantsOf(file: string, source: string): Mutant[] {
  const { program, errors } = parseSync(file, source);
  if (errors[0] !== undefined) throw new Error(`cannot parse ${file}: ${errors[0].message}`);
  const mutants: Mutant[] = [];
  const text = ({ start, end }: ESTree.Span): string => source.slice(start, end);
  const add = (operator: Mutant["operator"], node: ESTree.Span, replacement: string): void => {
    const line = source.slice(0, node.start).split("\n").length;
    mutants.push({ operator, file, line, start: node.start, original: text(node), replacement });
  };
  new Visitor({
    // Only where the result is unused: the type checker rejects the other dropped awaits.
    ExpressionStatement({ expression }) {
      if (expression.type !== "AwaitExpression") return;
      add("await", expression, text(expression).replace("await", "void"));
    },
    BinaryExpression(node) {
      const { left, operator, right } = node;
      const withOperator = (other: string, operand = text(right)): string =>
        source.slice(node.start, left.end) +
        source.slice(left.end, right.start).replace(operator, other) +
        operand +
        source.slice(right.end, node.end);
      const [flipped, shifted] = [FLIPPED.get(operator), SHIFTED.get(operator)];
      if (flipped !== undefined) add("flip", node, withOperator(flipped));
      if (shifted !== undefined) add("boundary", node, withOperator(shifted));
      if ((operator === "+" || operator === "-") && text(right) === "1") {
        add("off-by-one", node, withOperator(operator, "0"));
      } else if (flipped !== undefined && [left, right].some((it) => COUNT.test(text(it)))) {
        // In the direction that the boundary operator does not cover.
        const step = operator === "<" || operator === ">=" ? "- 1" : "+ 1";
        add("off-by-one", node, withOperator(operator, `${text(right)} ${step}`));
      }
    },
  }).visit(program);
  return mutants;
}

/**
 * Picks `count` mutants at random, taking the operators in turn: flipped comparisons are the most
 * numerous and the easiest to catch. A mutant's rank depends only on the seed and its own text, so
 * edits elsewhere rarely change the sample.
 */
export function sample(mutants: readonly Mutant[], seed: string, count: number): Mutant[] {
  const occurrences = new Map<string, number>();
  const ranked = mutants
    .map((mutant) => {
      const name = `${mutant.file}/${mutant.replacement}`;
      const occurrence = (occurrences.get(name) ?? 0) + 1;
      occurrences.set(name, occurrence);
      return { mutant, rank: new SeededRng(seed).fork(name).fork(occurrence).fraction() };
    })
    .toSorted((a, b) => a.rank - b.rank)
    .map(({ mutant }) => mutant);
  return OPERATORS.flatMap((operator) =>
    ranked.filter((it) => it.operator === operator).map((mutant, turn) => ({ mutant, turn })),
  )
    .toSorted((a, b) => a.turn - b.turn)
    .slice(0, count)
    .map(({ mutant }) => mutant);
}

/** The mutated source. It creates the file `marker` when the mutated expression first runs. */
export function mutate(source: string, mutant: Mutant, marker: string): string {
  const { file, line, start, original, replacement } = mutant;
  if (!source.startsWith(original, start)) {
    throw new Error(`${file}:${line} does not contain '${original}'`);
  }
  return `${source.slice(0, start)}(markMutant(), ${replacement})${source.slice(start + original.length)}
import { writeFileSync as writeMutantMarker } from "node:fs";
var mutantMarked;
function markMutant() {
  if (!mutantMarked) writeMutantMarker(${JSON.stringify(marker)}, "");
  mutantMarked = true;
}
`;
}
