import { fieldsOf } from "../encoding/json-fields.ts";
import { parseBucketName, parseNodeId, parseZone, type BucketName, type NodeId } from "../ids.ts";
import { memberJson, parseMember, parseWeight } from "./member.ts";
import { NO_PLAN, type Adjustment, type PlanChange } from "./plan.ts";
import type { WantedSizes } from "./quorum-resize.ts";

// Converts a rebalance plan to and from JSON, in which operators submit it and nodes forward it.

const REPLICAS_MAX = 999;

export function planJson({ kind, join, sizes, ...others }: PlanChange): unknown {
  return { kind, ...others, join: join.map(memberJson), sizes: Object.fromEntries(sizes) };
}

/**
 * All fields are optional.
 *
 * @returns undefined if the JSON is not a plan
 * @throws KvError if a name is invalid
 */
export function parsePlan(json: unknown): PlanChange | undefined {
  const fields = fieldsOf(json);
  if (fields === undefined) return undefined;
  const join = listOf(fields.get("join"), parseMember);
  const leave = listOf(fields.get("leave"), nodeIdOf);
  const dead = listOf(fields.get("dead"), nodeIdOf);
  const adjust = listOf(fields.get("adjust"), adjustmentOf);
  const sizes = sizesOf(fields.get("sizes"));
  const acceptsLoss = fields.get("acceptsLoss") ?? false;
  if (join === undefined || leave === undefined || dead === undefined) return undefined;
  if (adjust === undefined || sizes === undefined || typeof acceptsLoss !== "boolean") {
    return undefined;
  }
  return { ...NO_PLAN, join, leave, dead, adjust, sizes, acceptsLoss };
}

/** @returns undefined if the JSON is not an array, or has an invalid item */
function listOf<T>(json: unknown, parse: (item: unknown) => T | undefined): T[] | undefined {
  if (json === undefined) return [];
  if (!Array.isArray(json)) return undefined;
  const items = json.flatMap((item: unknown) => parse(item) ?? []);
  return items.length === json.length ? items : undefined;
}

function nodeIdOf(json: unknown): NodeId | undefined {
  return typeof json === "string" ? parseNodeId(json) : undefined;
}

function adjustmentOf(json: unknown): Adjustment | undefined {
  const fields = fieldsOf(json);
  const id = nodeIdOf(fields?.get("id"));
  const zone = fields?.get("zone");
  const weight = fields?.get("weight");
  if (id === undefined) return undefined;
  if (zone !== undefined && zone !== null && typeof zone !== "string") return undefined;
  return {
    id,
    zone: typeof zone === "string" ? parseZone(zone) : zone,
    weight: weight === undefined ? undefined : parseWeight(weight),
  };
}

function sizesOf(json: unknown): PlanChange["sizes"] | undefined {
  if (json === undefined) return new Map();
  const byName = fieldsOf(json);
  if (byName === undefined) return undefined;
  const sizes = new Map<BucketName, WantedSizes>();
  for (const [name, raw] of byName) {
    const wanted = wantedSizesOf(raw);
    if (wanted !== undefined) sizes.set(parseBucketName(name), wanted);
  }
  return sizes.size === byName.size ? sizes : undefined;
}

function wantedSizesOf(json: unknown): WantedSizes | undefined {
  const fields = fieldsOf(json);
  const [n, r, w] = ["n", "r", "w"].map((size) => fields?.get(size));
  if (!isSize(n)) return undefined;
  if (r !== undefined && !isSize(r)) return undefined;
  if (w !== undefined && !isSize(w)) return undefined;
  return { n, ...(r !== undefined && { r }), ...(w !== undefined && { w }) };
}

function isSize(value: unknown): value is number {
  return Number.isInteger(value) && Number(value) >= 1 && Number(value) <= REPLICAS_MAX;
}
