import { useState } from "preact/hooks";
import type { Session } from "../play/session.ts";

const SPEEDS = [0.5, 1, 2, 4, 16] as const;
const COPIED_MS = 2_000;

/** The playback controls, and the button that copies a link to the current state. */
export function Transport({ session }: { session: Session }) {
  const { isMoving, isPaused, speed } = session.player;
  return (
    <div class="transport" role="group" aria-label="Playback">
      <button
        type="button"
        onClick={() => (isPaused.value ? session.resume() : session.player.pause())}
      >
        {isPaused.value ? "▶ Resume" : "❚❚ Pause"}
      </button>
      <button
        type="button"
        title="Advance to the next message and pause"
        onClick={() => session.player.step()}
      >
        Step
      </button>
      <label class="speed">
        <span class="unseen">Speed</span>
        <select
          value={String(speed.value)}
          onChange={({ currentTarget }) => {
            speed.value = Number(currentTarget.value);
          }}
        >
          {SPEEDS.map((times) => (
            <option key={times} value={String(times)}>
              {times === 0.5 ? "½" : times}×
            </option>
          ))}
        </select>
      </label>
      <span class="moment soft mono">
        <Moment session={session} />
        {isPaused.value ? " paused" : isMoving.value ? "" : " idle"}
      </span>
      <CopyLink session={session} />
    </div>
  );
}

/** A separate component, because it re-renders on every frame. */
function Moment({ session }: { session: Session }) {
  return <>{(session.player.shownMs.value / 1_000).toFixed(3)} s</>;
}

function CopyLink({ session }: { session: Session }) {
  const [state, setState] = useState<"idle" | "copied" | "refused">("idle");
  const copy = async (): Promise<void> => {
    const link = session.link();
    // The clipboard API exists only in secure contexts: HTTPS or localhost.
    const copied = navigator.clipboard?.writeText(link).then(
      () => true,
      () => false,
    );
    setState((await copied) === true ? "copied" : "refused");
    setTimeout(() => setState("idle"), COPIED_MS);
  };
  return (
    <button type="button" class="end" onClick={() => void copy()}>
      <span aria-live="polite">
        {{ idle: "Copy link", copied: "Copied", refused: "Copy from the address bar" }[state]}
      </span>
    </button>
  );
}
