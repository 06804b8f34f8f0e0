import { useId } from "preact/hooks";
import { RADIUS } from "./model/drawing.ts";
import { pointAt } from "./model/geometry.ts";
import type { Owner } from "./model/owners.ts";

/** The zone names, drawn inside the member arcs. */
export function Zones({ owners }: { readonly owners: readonly Owner[] }) {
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
