import { PARTITION_COUNT } from "../../../../core/partition.ts";
import type { Focus } from "./focus.ts";
import type { Ring } from "./model/owners.ts";

const LETTERS_MAX = 15;

/** A short summary of the focused item, in the centre of the ring. */
export function Middle({
  focus,
  ring,
}: {
  readonly ring: Ring;
  readonly focus: Focus | undefined;
}) {
  const [title, ...lines] = textOf(focus, ring);
  return (
    <g class="middle">
      <text
        class="title"
        y={-16 * lines.length}
        font-size={Math.min(44, 380 / (title ?? "").length)}
      >
        {title}
      </text>
      {lines.map((line, index) => (
        <text key={line} y={-16 * lines.length + 36 + index * 28}>
          {line}
        </text>
      ))}
    </g>
  );
}

function textOf(focus: Focus | undefined, { owners, slots }: Ring): readonly string[] {
  if (focus === undefined) {
    const copies = slots[0]?.now.length ?? 0;
    const members = owners.filter(({ transition }) => transition !== "joins").length;
    return [
      members === 1 ? "1 member" : `${members} members`,
      copies === 1 ? "1 replica per key" : `${copies} replicas per key`,
    ];
  }
  if (focus.kind === "partition") {
    return [
      focus.key === undefined ? `Partition ${focus.partition}` : cut(focus.key),
      ...(focus.key === undefined ? [] : [`partition ${focus.partition}`]),
    ];
  }
  const owner = owners.find(({ id }) => id === focus.id);
  if (owner === undefined) return [focus.id];
  return [
    cut(owner.id),
    `${Math.round((100 * owner.now) / PARTITION_COUNT)}% of the keys`,
    ...(owner.zone === undefined ? [] : [`zone ${cut(owner.zone)}`]),
  ];
}

function cut(text: string): string {
  return text.length > LETTERS_MAX ? `${text.slice(0, LETTERS_MAX - 1)}…` : text;
}
