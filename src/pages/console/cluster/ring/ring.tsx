import type { TargetedMouseEvent } from "preact";
import { useId, useMemo } from "preact/hooks";
import type { PartitionAvailability } from "../../../../health/effects.ts";
import { Arc } from "./arc.tsx";
import { pin, pinned, pointed, type Focus } from "./focus.ts";
import { BackgroundLinks, MemberLinks, PartitionLinks } from "./links.tsx";
import { Middle } from "./middle.tsx";
import { focusAt } from "./model/at-point.ts";
import { cellsPath, gainsPath, partitionSector, RADIUS } from "./model/drawing.ts";
import { pointAt, sectorPath } from "./model/geometry.ts";
import type { Owner, Ring } from "./model/owners.ts";
import { tintStyle } from "./tint-style.ts";
import "./ring.css";

interface RingProps {
  readonly ring: Ring;
  readonly shown: Focus | undefined;
  /** One for each partition. */
  readonly availabilities: readonly PartitionAvailability[];
  readonly unreachable: ReadonlySet<string>;
}

/** The partition map as an SVG ring. Hovering over a member highlights its partitions, and vice versa. */
export function RingPicture({ unreachable, ring, shown, availabilities }: RingProps) {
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
      <Cells
        ring={ring}
        unreachable={unreachable}
        lit={shown?.kind === "member" ? shown.id : undefined}
      />
      <Marks availabilities={availabilities} />
      {shown === undefined && <BackgroundLinks ring={ring} />}
      {shown?.kind === "member" && <MemberLinks ring={ring} id={shown.id} />}
      {ring.owners.map((owner) => (
        <Arc
          key={owner.id}
          owner={owner}
          isUnreachable={unreachable.has(owner.id)}
          isLit={isLit(owner.id, shown, ring)}
        />
      ))}
      <Zones owners={ring.owners} />
      {shown?.kind === "partition" && <PartitionLinks ring={ring} partition={shown.partition} />}
      <Middle ring={ring} focus={shown} />
    </svg>
  );
}

/** A separate component with memoised paths, because pointer movement changes only the highlight. */
function Cells({
  unreachable,
  lit,
  ring,
}: {
  readonly ring: Ring;
  readonly unreachable: ReadonlySet<string>;
  readonly lit: string | undefined;
}) {
  const paths = useMemo(
    () =>
      ring.owners.map(({ id }) => ({
        staying: cellsPath(ring, id, false),
        losing: cellsPath(ring, id, true),
        gaining: gainsPath(ring, id),
      })),
    [ring],
  );
  return (
    <>
      {ring.owners.map((owner, index) => (
        <g
          key={owner.id}
          class={`cells ${unreachable.has(owner.id) ? "away" : ""} ${lit === owner.id ? "lit" : ""}`}
          style={tintStyle(owner)}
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

const [INNER, OUTER] = RADIUS.marks;

/** Marks outside the ring for partitions with too few available replicas. */
function Marks({ availabilities }: { readonly availabilities: readonly PartitionAvailability[] }) {
  const pathOf = (holds: (availability: PartitionAvailability) => boolean): string =>
    availabilities
      .map((availability, partition) =>
        holds(availability)
          ? sectorPath(partitionSector(partition, { inner: INNER, outer: OUTER }))
          : "",
      )
      .join("");
  return (
    <g class="marks">
      <path
        class="unwritable"
        d={pathOf(({ isReadable, isWritable }) => isReadable && !isWritable)}
      />
      <path class="unreadable" d={pathOf(({ isReadable }) => !isReadable)} />
    </g>
  );
}

/** The zone names, drawn inside the member arcs. */
function Zones({ owners }: { readonly owners: readonly Owner[] }) {
  const id = useId();
  const zones = [...new Set(owners.map(({ zone }) => zone))];
  if (zones.length < 2) return null;
  return (
    <g class="zones">
      {zones.map((zone, index) => {
        const members = owners.filter((owner) => owner.zone === zone);
        const middle = ((members[0]?.from ?? 0) + (members.at(-1)?.to ?? 0)) / 2;
        return (
          <g key={zone ?? ""}>
            <path id={`${id}-${index}`} d={baseline(middle)} />
            <text>
              <textPath href={`#${id}-${index}`} startOffset="50%">
                {zone === undefined ? "no zone" : zone.length > 4 ? zone : `zone ${zone}`}
              </textPath>
            </text>
          </g>
        );
      })}
    </g>
  );
}

/** A half circle centred on the text. In the lower half it runs backwards, so that the text is not upside down. */
function baseline(middle: number): string {
  const isBelow = middle > 0.25 && middle < 0.75;
  const by = isBelow ? -0.25 : 0.25;
  const [from, to] = [pointAt(RADIUS.zones, middle - by), pointAt(RADIUS.zones, middle + by)];
  return `M${from.x} ${from.y}A${RADIUS.zones} ${RADIUS.zones} 0 0 ${isBelow ? 0 : 1} ${to.x} ${to.y}`;
}
