import { fieldsOf, isCount, isText, jsonOf } from "../../core/encoding/json-fields.ts";
import type { Written } from "./merge.ts";
import { emptyState, type Change, type CrdtType, type Origin, type State } from "./state.ts";

// The JSON of a set or a map of counts, as docs/reference/sets-and-counts.md defines it. It is stored data: every later
// release must read it, and a change to it needs a new version.

const FORM_VERSION = 1;

export const CONTENT_TYPES = {
  set: "application/vnd.kv.set+json",
  counts: "application/vnd.kv.counts+json",
} as const satisfies Record<CrdtType, string>;

const NAMES = { set: "a set", counts: "a map of counts" } as const;

/** The value is not of the expected form. The message continues a sentence about its key. */
export class FormError extends Error {}

type Row = readonly (string | number)[];

export function encode({ state, change }: Written): string {
  const isSet = state.type === "set";
  const items = new Map<string, [tallies: Row[], recent: Row[]]>();
  const rowsOf = (item: string): [Row[], Row[]] => {
    const rows = items.get(item) ?? [[], []];
    items.set(item, rows);
    return rows;
  };
  const origins = Array.from(state.origins, ([name, { newest, idleSince, tallies }], index) => {
    for (const [item, { last, run, added, left }] of tallies) {
      rowsOf(item)[0].push([index, last.toString(36), ...(isSet ? [] : [run, added, left])]);
    }
    const row = [name, newest.toString(36)];
    return idleSince === undefined ? row : [...row, idleSince.toString(36)];
  });
  const names = [...state.origins.keys()];
  const changes = Array.from(state.changes, ([id, { stamp, units }], index) => {
    for (const [item, { added, left }] of units) {
      if (!isSet) rowsOf(item)[1].push([index, added, left]);
      else if (left > 0) rowsOf(item)[1].push([index]);
    }
    return [id, names.indexOf(stamp.origin), stamp.timestamp.toString(36)];
  });
  return JSON.stringify({
    quorate: state.type,
    version: FORM_VERSION,
    id: change.id,
    add: [...change.additions],
    created: state.createdAt?.toString(36),
    origins,
    changes,
    items: Array.from(items, ([item, rows]) => [item, ...rows]),
  });
}

/** @throws FormError */
export function decode(type: CrdtType, bytes: Uint8Array): Written {
  const fields = fieldsOf(jsonOf(bytes));
  const [found, version] = [fields?.get("quorate"), fields?.get("version")];
  if (found !== type && (found === "set" || found === "counts"))
    throw new FormError(`holds ${NAMES[found]}, not ${NAMES[type]}`);
  if (fields === undefined || found !== type)
    throw new FormError(`holds a value that is not ${NAMES[type]}`);
  if (isCount(version) && version > FORM_VERSION) {
    throw new FormError(
      `holds ${NAMES[type]} in version ${version} of the stored form, but this client reads only version ${FORM_VERSION}: upgrade it`,
    );
  }
  check(version === FORM_VERSION);
  const additions = rowsIn(fields.get("add")).map(([item, n]) => [text(item), count(n)] as const);
  return {
    state: stateIn(type, fields),
    change: { id: text(fields.get("id")), additions: new Map(additions) },
  };
}

function stateIn(type: CrdtType, fields: ReadonlyMap<string, unknown>): State {
  const state = emptyState(type);
  if (fields.has("created")) state.createdAt = timestamp(fields.get("created"));
  const origins = rowsIn(fields.get("origins")).map(([name, newest, idle]) => {
    const idleSince = idle === undefined ? undefined : timestamp(idle);
    const origin: Origin = { newest: timestamp(newest), idleSince, tallies: new Map() };
    state.origins.set(text(name), origin);
    return { name: text(name), tallies: origin.tallies };
  });
  const changes = rowsIn(fields.get("changes")).map(([id, origin, at]) => {
    const stamp = { origin: entry(origins, origin).name, timestamp: timestamp(at) };
    const change: Change = { stamp, units: new Map() };
    state.changes.set(text(id), change);
    return change;
  });
  const unitsIn = (added: unknown, left: unknown) =>
    type === "set" ? { added: 1, left: 1 } : { added: count(added), left: count(left) };
  for (const [item, tallies, recent] of rowsIn(fields.get("items"))) {
    for (const [origin, last, run, added, left] of rowsIn(tallies)) {
      const tally = { last: timestamp(last), run: type === "set" ? "" : text(run) };
      entry(origins, origin).tallies.set(text(item), Object.assign(tally, unitsIn(added, left)));
    }
    for (const [change, added, left] of rowsIn(recent)) {
      entry(changes, change).units.set(text(item), unitsIn(added, left));
    }
  }
  return state;
}

function rowsIn(json: unknown): readonly (readonly unknown[])[] {
  check(Array.isArray(json) && json.every((row) => Array.isArray(row)));
  return json;
}

function entry<T>(list: readonly T[], index: unknown): T {
  const found = list[count(index)];
  check(found !== undefined);
  return found;
}

function timestamp(json: unknown): number {
  check(isText(json) && /^[0-9a-z]+$/.test(json));
  return count(Number.parseInt(json, 36));
}

function text(json: unknown): string {
  check(isText(json));
  return json;
}

function count(json: unknown): number {
  check(isCount(json));
  return json;
}

function check(isValid: boolean): asserts isValid {
  if (!isValid) throw new FormError("holds a set or map of counts whose stored form is damaged");
}
