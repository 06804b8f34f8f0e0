import "./ring.css";
import { useMemo } from "preact/hooks";
import type { TargetedMouseEvent } from "preact";
import type { Standing } from "../../../../health/effects.ts";
import { Arc } from "./arc.tsx";
import { focusAt } from "./model/at-point.ts";
import { cellsPath, gainsPath } from "./model/drawing.ts";
import { pin, pinned, pointed } from "./focus.ts";
import type { Focus } from "./focus.ts";
import type { Ring } from "./model/holders.ts";
import { Halo, MemberLinks, PartitionLinks } from "./links.tsx";
import { Marks } from "./marks.tsx";
import { Middle } from "./middle.tsx";
import { tintStyle } from "./tint-style.ts";
import { Zones } from "./zones.tsx";

interface RingProps {
  readonly ring: Ring;
  readonly shown: Focus | undefined;
  /** One for each partition. */
  readonly standings: readonly Standing[];
  /** The unreachable members. */
  readonly away: ReadonlySet<string>;
}

/** The partition map as an SVG ring. Hovering over a member highlights its partitions, and vice versa. */
export function RingPicture({ away, ring, shown, standings }: RingProps) {
  const point = (event: PointerEvent & TargetedMouseEvent<SVGSVGElement>): void => {
    if (event.pointerType !== "touch") pointed.value = pointedAt(event, ring);
  };
  return (
    <svg
      class={`ring ${shown === undefined ? "" : `on-${shown.kind}`}`}
      viewBox="-500 -500 1000 1000"
      role="slider"
      tabIndex={0}
      aria-label="Partition"
      aria-valuemin={0}
      aria-valuemax={ring.slots.length - 1}
      aria-valuenow={shown?.kind === "partition" ? shown.partition : 0}
      aria-valuetext={valueText(shown, ring)}
      onPointerMove={point}
      onPointerLeave={() => (pointed.value = undefined)}
      onClick={(event) => pin(pointedAt(event, ring))}
      onKeyDown={(event) => {
        const next = steppedBy(event.key, shown, ring.slots.length);
        if (next === undefined) return;
        event.preventDefault();
        pointed.value = undefined;
        pinned.value = next;
      }}
    >
      <Cells ring={ring} away={away} lit={shown?.kind === "member" ? shown.id : undefined} />
      <Marks standings={standings} />
      {shown === undefined && <Halo ring={ring} />}
      {shown?.kind === "member" && <MemberLinks ring={ring} id={shown.id} />}
      {ring.holders.map((holder) => (
        <Arc
          key={holder.id}
          holder={holder}
          isAway={away.has(holder.id)}
          isLit={isLit(holder.id, shown, ring)}
        />
      ))}
      <Zones holders={ring.holders} />
      {shown?.kind === "partition" && <PartitionLinks ring={ring} partition={shown.partition} />}
      <Middle ring={ring} focus={shown} />
    </svg>
  );
}

/** A separate component with memoised paths, because pointer movement changes only the highlight. */
function Cells({
  away,
  lit,
  ring,
}: {
  readonly ring: Ring;
  readonly away: ReadonlySet<string>;
  readonly lit: string | undefined;
}) {
  const paths = useMemo(
    () =>
      ring.holders.map(({ id }) => ({
        staying: cellsPath(ring, id, false),
        losing: cellsPath(ring, id, true),
        gaining: gainsPath(ring, id),
      })),
    [ring],
  );
  return (
    <>
      {ring.holders.map((holder, index) => (
        <g
          key={holder.id}
          class={`cells ${away.has(holder.id) ? "away" : ""} ${lit === holder.id ? "lit" : ""}`}
          style={tintStyle(holder)}
        >
          <path d={paths[index]?.staying} />
          <path class="losing" d={paths[index]?.losing} />
          <path class="gaining" d={paths[index]?.gaining} />
        </g>
      ))}
    </>
  );
}

function isLit(id: string, shown: Focus | undefined, { slots }: Ring): boolean {
  if (shown === undefined) return true;
  if (shown.kind === "member") return shown.id === id;
  const { gaining = [], now = [] } = slots[shown.partition] ?? {};
  return now.includes(id) || gaining.includes(id);
}

function pointedAt(event: TargetedMouseEvent<SVGSVGElement>, ring: Ring): Focus | undefined {
  const { height, left, top, width } = event.currentTarget.getBoundingClientRect();
  const x = ((event.clientX - left) / width - 0.5) * 1_000;
  const y = ((event.clientY - top) / height - 0.5) * 1_000;
  return focusAt({ x, y }, ring);
}

const STEPS: ReadonlyMap<string, number> = new Map([
  ["ArrowRight", 1],
  ["ArrowUp", 1],
  ["ArrowLeft", -1],
  ["ArrowDown", -1],
  ["PageUp", 16],
  ["PageDown", -16],
]);

/** @returns undefined if the key has no function here */
function steppedBy(key: string, shown: Focus | undefined, count: number): Focus | undefined {
  const at = shown?.kind === "partition" ? shown.partition : -1;
  const step = STEPS.get(key);
  if (key === "Home") return { kind: "partition", partition: 0 };
  if (key === "End") return { kind: "partition", partition: count - 1 };
  if (step === undefined) return undefined;
  return { kind: "partition", partition: (Math.max(at, step > 0 ? -1 : 0) + step + count) % count };
}

function valueText(shown: Focus | undefined, { slots }: Ring): string {
  if (shown?.kind !== "partition") return "none";
  return `${shown.partition}, on ${slots[shown.partition]?.now.join(", ")}`;
}
