import type { LinkPicture } from "../../model/run/picture.ts";
import type { Session } from "../play/session.ts";
import { between } from "./geometry.ts";
import type { Geometry } from "./geometry.ts";

interface LinksProps {
  readonly links: readonly LinkPicture[];
  readonly geometry: Geometry;
  readonly session: Session;
}

/** The links between nodes. A click disconnects or reconnects one; the node menu offers the same by keyboard. */
export function Links({ links, geometry, session }: LinksProps) {
  return (
    <g class="links">
      {links.map((link) => (
        <Link key={link.nodes.join()} link={link} geometry={geometry} session={session} />
      ))}
    </g>
  );
}

function Link({ link, geometry, session }: Omit<LinksProps, "links"> & { link: LinkPicture }) {
  const { isCut, nodes } = link;
  const [a, b] = nodes.map((number) => geometry.nodes[number - 1]);
  if (a === undefined || b === undefined) return null;
  const line = { x1: a.x, y1: a.y, x2: b.x, y2: b.y };
  const middle = between(a, b, 0.5);
  const turn = (): void => session.do({ kind: isCut ? "join" : "cut", nodes });
  return (
    <g class={isCut ? "link cut" : "link"} onClick={turn}>
      <title>{`${isCut ? "Reconnect" : "Disconnect"} n${nodes[0]} and n${nodes[1]}`}</title>
      <line class="reach" {...line} />
      <line class="wire" {...line} />
      <g class="mark" transform={`translate(${middle.x} ${middle.y})`}>
        <circle r="11" />
        <path d={isCut ? "M-4 -4 L4 4 M-4 4 L4 -4" : "M-5 0 H5"} />
      </g>
    </g>
  );
}
