// Histories from the bug reports of other stores' sets, maps and counters.
import { expect, test } from "vitest";
import { applyEdit, type Edit } from "../../../../src/client/crdt/edit.ts";
import { contentOf, stateOf, type StoredValue } from "../../../../src/client/crdt/read.ts";
import type { CrdtType } from "../../../../src/client/crdt/state.ts";
import { encode } from "../../../../src/client/crdt/stored-form.ts";
import { utf8 } from "../../../../src/core/encoding/bytes.ts";

interface Replica {
  readonly live: ReadonlySet<StoredValue>;
  readonly superseded: ReadonlySet<StoredValue>;
}

/**
 * Runs steps on the replicas a, b and c. `a+x` adds x, `a-x` removes it, `a>b` repairs b from a, `a!` deletes the key,
 * `a*` makes 40 additions of `.`, and `a^` restarts the node.
 * @returns the content of c, without `.`
 */
function contentAfter(type: CrdtType, steps: string): string {
  const replicas = new Map<string, Replica>();
  const generations = new Map<string, number>();
  const at = (name: string): Replica =>
    replicas.get(name) ?? { live: new Set(), superseded: new Set() };
  let clock = 0;
  const replace = (name: string, values: readonly StoredValue[]): void => {
    const { live, superseded } = at(name);
    replicas.set(name, { live: new Set(values), superseded: superseded.union(live) });
  };
  const change = (name: string, edit: Edit): void => {
    const written = applyEdit(stateOf(type, [...at(name).live]), edit, {
      id: String(++clock).padEnd(8, "."),
    });
    const actor = name.repeat(16) + String(generations.get(name) ?? 0).padStart(8, "0");
    const version = `${actor}-${clock.toString(36)}`;
    replace(name, [{ value: utf8(encode(written)), contentType: undefined, version }]);
  };
  for (const [name = "", verb, argument = ""] of steps.split(" ")) {
    if (verb === "+") change(name, { kind: "add", amounts: new Map([[argument, 1]]) });
    if (verb === "-") change(name, { kind: "remove", amounts: new Map([[argument, Infinity]]) });
    if (verb === "!") replace(name, []);
    if (verb === "^") generations.set(name, clock);
    for (let i = 0; verb === "*" && i < 40; i++)
      change(name, { kind: "add", amounts: new Map([[".", 1]]) });
    if (verb !== ">") continue;
    const superseded = at(name).superseded.union(at(argument).superseded);
    const live = at(name).live.union(at(argument).live).difference(superseded);
    replicas.set(argument, { live, superseded });
  }
  const items = [...contentOf(type, [...at("c").live])].filter(([item]) => item !== ".");
  return items.map(([item, count]) => item.repeat(type === "set" ? 1 : count)).join("");
}

test.for([
  ["riak_dt 78: a removal that adds nothing", "set", "a+x a+y b+z a>c b>c c+w a-y a>c", "wxz"],
  ["riak_dt 82: both sides had it", "set", "a+x b+x a>c c+y a-x b>a a+z b-x a>c b>c", "yz"],
  ["riak_dt 92: removed, and not added again", "counts", "a+x a+x a>c a-x c+x a>c", "x"],
  ["riak_dt 93: removed, and added again", "counts", "a+x a+x a>c c+x a-x a+x a>c", "xx"],
  ["riak_dt 98: the same node adds meanwhile", "counts", "a+x a+x a>c c-x a+x a* a>c", "x"],
  ["riak_dt 53: two removals and an addition", "counts", "a+x a>b a>c a-x b-x c+x a>c b>c", "x"],
  ["riak-ruby-client 164: an absent item is removed", "set", "a+x c+y c-x a>c", "xy"],
  ["riak-python-client 345: removed, then added", "set", "c+x c+y c-x c+x c-y c+y", "xy"],
  ["riak_test 1163: first writes conflict", "counts", "a+x b+x c+x a>c b>c", "xxx"],
  ["yokozuna 423: deleted and written again", "counts", "a+x a* a>c a! a+y a+y a>c", "yy"],
  ["riak_kv 1094: a stale value meets a new one", "counts", "a+x a* a>c c+z a! a+x a+x a>c", "xxz"],
  ["akka 21647: an old node's units", "counts", "a+x a>c a^ a* a-x a* c+y a>c c+y c*", "yy"],
] as const)("%s", ([, type, steps, expected]) => {
  expect(contentAfter(type, steps)).toBe(expected);
  // The same with every change folded as soon as it is made.
  expect(contentAfter(type, steps.replaceAll(/(\w)[+-]\w/g, "$& $1*"))).toBe(expected);
});

test("a slow removal counts although an old tombstone of its item was due to be dropped", () => {
  // With these 31, x has the oldest of 32 tombstones. Removing y then makes one too many.
  const churn = Array.from("0123456789ABCDEFGHIJKLMNOPQRSTU", (item) => `a+${item} a-${item}`);
  const steps = `a+y a+x a-x a* ${churn.join(" ")} a* a+x a+x a>c c-x a-y a* a+x a* a>c`;
  expect(contentAfter("counts", steps)).toBe("x");
});
