import { fieldsOf } from "../../../core/encoding/json-fields.ts";
import { hasCode, KvError } from "../../../core/errors.ts";
import type { PlanChange } from "../../../core/layout/plan.ts";
import { parsePlan } from "../../../core/layout/plan-json.ts";

// Parses the body of `POST /v1/plan`. A plan is one rebalance: members that join, leave or are declared dead, changes
// of their zones or weights, and changes of buckets' N.

/** The parsed body of `POST /v1/plan`. */
export interface PlanRequest {
  readonly change: PlanChange;
  /** Preview the plan without applying it. */
  readonly isDryRun: boolean;
}

const NODE = '"ID"';
/** For each list in a plan: the fields of its items (undefined for strings), and their format for error messages. */
const LISTS = {
  join: {
    fields: ["id", "address", "zone", "weight"],
    format: '{"id": "ID", "address": "HOST:PORT", "zone": "NAME" or null, "weight": 1 to 100}',
  },
  leave: { fields: undefined, format: NODE },
  dead: { fields: undefined, format: NODE },
  adjust: {
    fields: ["id", "zone", "weight"],
    format: '{"id": "ID", "zone": "NAME" or null, "weight": 1 to 100}',
  },
} as const;
/** The format of a bucket's entry in `sizes`, for error messages. */
const SIZES = '{"n": 1 to 999}, with optional "r" and "w"';
const FIELDS = [...Object.keys(LISTS), "sizes", "acceptDataLoss", "dryRun"];

/**
 * Errors name the exact item, because operators use this during incidents.
 * @throws KvError `request-invalid`
 */
export function parsePlanRequest(body: unknown): PlanRequest {
  const json = knownFields(body, FIELDS, "the plan");
  checkEachItem(json);
  const isDryRun = flagIn(json, "dryRun");
  // `parsePlan` reads this flag under its internal name.
  const acceptsLoss = flagIn(json, "acceptDataLoss");
  const plan = asRequestError(() => parsePlan({ ...Object.fromEntries(json), acceptsLoss }));
  if (plan === undefined) throw invalid(`the plan is invalid; its fields are ${FIELDS.join(", ")}`);
  checkConsistent(plan);
  return { change: plan, isDryRun };
}

/** `parsePlan` returns undefined without saying what is malformed, so each item is tried as a plan of its own. */
function checkEachItem(json: ReadonlyMap<string, unknown>): void {
  for (const [name, { fields, format }] of Object.entries(LISTS)) {
    for (const item of listIn(json, name)) {
      if (fields !== undefined) knownFields(item, fields, `each item of ${name}`);
      if (asRequestError(() => parsePlan({ [name]: [item] })) === undefined) {
        throw invalid(`each item of ${name} must be ${format}, not ${shown(item)}`);
      }
    }
  }
  for (const [bucket, sizes] of knownFields(json.get("sizes") ?? {}, undefined, "sizes")) {
    knownFields(sizes, ["n", "r", "w"], `sizes of ${bucket}`);
    if (asRequestError(() => parsePlan({ sizes: { [bucket]: sizes } })) === undefined) {
      throw invalid(`the sizes of bucket '${bucket}' must be ${SIZES}, not ${shown(sizes)}`);
    }
  }
}

function checkConsistent({ acceptsLoss, adjust, dead, join, leave, sizes }: PlanChange): void {
  const ids = [...leave, ...dead, ...[...join, ...adjust].map(({ id }) => id)];
  if (ids.length + sizes.size === 0)
    throw invalid(`the plan contains no change; its fields are ${FIELDS.join(", ")}`);
  const twice = ids.find((id, at) => ids.indexOf(id) !== at);
  if (twice !== undefined)
    throw invalid(`${twice} is named twice: a plan can make only one change to each member`);
  const emptyEntry = adjust.find(({ weight, zone }) => weight === undefined && zone === undefined);
  if (emptyEntry !== undefined)
    throw invalid(`the entry for ${emptyEntry.id} in adjust needs a zone or a weight`);
  if (acceptsLoss && dead.length === 0) {
    throw invalid("acceptDataLoss requires at least one member in dead");
  }
}

/** Converts the parser's `option-invalid`, which is meant for node options, into `request-invalid`. */
export function asRequestError<T>(parse: () => T): T {
  try {
    return parse();
  } catch (error) {
    if (!hasCode(error, "option-invalid")) throw error;
    throw new KvError("request-invalid", error.message, {}, { cause: error });
  }
}

/**
 * Returns an object's fields. It rejects unknown ones, so that a misspelt one is not silently ignored.
 * @param names undefined allows any field
 */
function knownFields(
  json: unknown,
  names: readonly string[] | undefined,
  what: string,
): ReadonlyMap<string, unknown> {
  const fields = fieldsOf(json);
  const expected =
    names === undefined ? "must be an object" : `takes the fields ${names.join(", ")}`;
  if (fields === undefined) throw invalid(`${what} ${expected}: ${shown(json)} is not an object`);
  const unknown = [...fields.keys()].find((name) => names?.includes(name) === false);
  if (unknown !== undefined) throw invalid(`${what} ${expected}, not ${shown(unknown)}`);
  return fields;
}

function listIn(fields: ReadonlyMap<string, unknown>, name: string): readonly unknown[] {
  const list = fields.get(name) ?? [];
  if (Array.isArray(list)) return list;
  throw invalid(`${name} must be a list, not ${shown(list)}`);
}

function flagIn(fields: ReadonlyMap<string, unknown>, name: string): boolean {
  const flag = fields.get(name) ?? false;
  if (typeof flag === "boolean") return flag;
  throw invalid(`${name} must be true or false, not ${shown(flag)}`);
}

function shown(json: unknown): string {
  return JSON.stringify(json).slice(0, 80);
}

function invalid(why: string): KvError {
  return new KvError("request-invalid", why);
}
