import { useEffect, useRef } from "preact/hooks";
import type { LinkPicture, NodePicture, Picture } from "../../model/run/picture.ts";
import type { Step } from "../../model/run/step.ts";
import type { Session } from "../play/session.ts";
import { clockText, stateText } from "./node.tsx";

/** The clock skew that the menu injects. */
const AHEAD_MS = 60_000;

interface NodeMenuProps {
  readonly node: NodePicture;
  readonly picture: Picture;
  readonly session: Session;
  /** Called after an action, or on Escape. */
  readonly onClose: () => void;
}

export function NodeMenu({ node, picture, session, onClose }: NodeMenuProps) {
  const { aheadMs, id, number } = node;
  const menu = useRef<HTMLDivElement>(null);
  useEffect(() => menu.current?.querySelector("button")?.focus(), []);
  const links = picture.links.filter(({ nodes }) => nodes.includes(number));
  const act = (steps: readonly Step[]): void => {
    session.do(...steps);
    onClose();
  };
  return (
    <div
      ref={menu}
      class="menu"
      role="group"
      aria-label={`Actions for ${id}`}
      onKeyDown={({ key }) => key === "Escape" && onClose()}
    >
      <p class="small soft">
        {[id, stateText(node), clockText(aheadMs)].filter((it) => it !== "").join(" · ")}
      </p>
      {actionsOf(node, links).map(({ label, steps }) => (
        <button key={label} type="button" onClick={() => act(steps)}>
          {label}
        </button>
      ))}
      <p class="small soft">Links</p>
      <div class="row">
        {links.map(({ isCut, nodes }) => {
          const other = `n${nodes.find((it) => it !== number)}`;
          return (
            <button
              key={other}
              type="button"
              aria-label={`${isCut ? "Reconnect to" : "Disconnect from"} ${other}`}
              onClick={() => act([{ kind: isCut ? "join" : "cut", nodes }])}
            >
              {isCut ? "✕ " : ""}
              {other}
            </button>
          );
        })}
      </div>
    </div>
  );
}

interface Action {
  readonly label: string;
  readonly steps: readonly Step[];
}

function actionsOf(
  { aheadMs, number: node, state }: NodePicture,
  links: readonly LinkPicture[],
): readonly Action[] {
  const isIsolated = links.every(({ isCut }) => isCut);
  const concerned = links.filter(({ isCut }) => isCut === isIsolated);
  const process: readonly Action[] =
    state === "down"
      ? [{ label: "Start", steps: [{ kind: "start", node }] }]
      : [
          state === "paused"
            ? { label: "Resume", steps: [{ kind: "resume", node }] }
            : { label: "Pause", steps: [{ kind: "pause", node }] },
          { label: "Kill", steps: [{ kind: "kill", node }] },
        ];
  return [
    ...process,
    { label: "Fail disk", steps: [{ kind: "break", node }] },
    {
      label: aheadMs === 0 ? "Skew clock +1 min" : "Correct clock",
      steps: [{ kind: "clock", node, aheadMs: aheadMs === 0 ? AHEAD_MS : 0 }],
    },
    {
      label: isIsolated ? "Reconnect" : "Isolate",
      steps: concerned.map(({ nodes }) => ({ kind: isIsolated ? "join" : "cut", nodes })),
    },
  ];
}
