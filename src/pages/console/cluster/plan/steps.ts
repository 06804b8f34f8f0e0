import type { PlanRequest } from "../../../../client/calls/plan-calls.ts";

/** One step of a draft plan, as typed. An empty string is a field that is not filled in yet. */
export type Step =
  | {
      readonly kind: "join";
      readonly id: string;
      readonly address: string;
      readonly zone: string;
      readonly weight: string;
    }
  | { readonly kind: "leave"; readonly id: string; readonly isDead: boolean }
  | { readonly kind: "place"; readonly id: string; readonly zone: string; readonly weight: string }
  | { readonly kind: "copies"; readonly bucket: string; readonly n: string };

export type StepKind = Step["kind"];

interface Place {
  readonly id: string;
  readonly zone: string | null;
  readonly weight?: number | undefined;
}

/**
 * Combines the steps into one plan request.
 *
 * @param members the current members, used to omit zones and weights that do not change
 * @returns a message if a field is missing or invalid, and undefined if nothing would change
 */
export function planFrom(
  steps: readonly Step[],
  members: readonly Place[],
): PlanRequest | string | undefined {
  const missing = steps.map(missingIn).find((text) => text !== undefined);
  if (missing !== undefined) return missing;
  const of = <K extends StepKind>(kind: K) =>
    steps.filter((step): step is Extract<Step, { readonly kind: K }> => step.kind === kind);
  const join = of("join").map(({ address, id, weight, zone }) => ({
    id: id.trim(),
    address: address.trim(),
    zone: zone.trim() === "" ? null : zone.trim(),
    ...(weight.trim() !== "" && { weight: Number(weight) }),
  }));
  const left = of("leave");
  const dead = left.filter(({ isDead }) => isDead).map(({ id }) => id);
  const leave = left.filter(({ isDead }) => !isDead).map(({ id }) => id);
  const adjust = of("place").flatMap((step) => adjustmentOf(step, members));
  const buckets = of("copies").map(({ bucket }) => bucket);
  const repeated = buckets.find((bucket, index) => buckets.indexOf(bucket) < index);
  if (repeated !== undefined) return `Two steps change bucket '${repeated}'. Remove one of them.`;
  const sizes = of("copies").map(({ bucket, n }) => [bucket, { n: Number(n) }] as const);
  const spec = {
    ...(join.length > 0 && { join }),
    ...(leave.length > 0 && { leave }),
    ...(dead.length > 0 && { dead }),
    ...(adjust.length > 0 && { adjust }),
    ...(sizes.length > 0 && { sizes: Object.fromEntries(sizes) }),
  };
  return Object.keys(spec).length === 0 ? undefined : spec;
}

function missingIn(step: Step): string | undefined {
  if (step.kind === "copies") {
    if (step.bucket === "") return "Choose a bucket.";
    return /^\d+$/.test(step.n.trim())
      ? undefined
      : `Enter the number of replicas for '${step.bucket}'.`;
  }
  const id = step.id.trim();
  if (step.kind === "join") {
    if (id === "") return "Enter the ID of the new node.";
    if (step.address.trim() === "") return `Enter the peer address of ${id} as host:port.`;
  } else if (id === "") return "Choose a member.";
  const isWeight = step.kind === "leave" || /^\d{0,3}$/.test(step.weight.trim());
  return isWeight ? undefined : `The weight of ${id} must be an integer from 1 to 100.`;
}

function adjustmentOf(
  { id, weight, zone }: Extract<Step, { readonly kind: "place" }>,
  members: readonly Place[],
): NonNullable<PlanRequest["adjust"]> {
  const before = members.find((member) => member.id === id);
  const next = {
    zone: zone.trim() === "" ? null : zone.trim(),
    weight: Number(weight.trim() || 1),
  };
  const change = {
    ...(next.zone !== (before?.zone ?? null) && { zone: next.zone }),
    ...(next.weight !== (before?.weight ?? 1) && { weight: next.weight }),
  };
  return Object.keys(change).length === 0 ? [] : [{ id, ...change }];
}
