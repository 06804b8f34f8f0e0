import { signal } from "@preact/signals";
import { useState } from "preact/hooks";
import { sendRequest, NoResponse } from "../../../parts/request.ts";
import { refreshNodes } from "../../node/nodes.ts";
import { isStale } from "../verdict/current.ts";
import type { DevNodeView } from "../../../../ports/dev-nodes.ts";

type Action = "kill" | "pause" | "resume" | "start";

/** The error of the last action, if it failed. */
export const devError = signal<unknown>(undefined);

/** The controls for a node of `kv dev`. The buttons keep their positions, so that the keyboard focus is not lost. */
export function DevButtons({ dev: { node, state } }: { dev: DevNodeView }) {
  const [isBusy, setBusy] = useState(false);
  const act = async (action: Action): Promise<void> => {
    setBusy(true);
    devError.value = undefined;
    try {
      await sendRequest(`v1/dev/${node}`, {
        method: "POST",
        headers: { "Content-Type": "application/json" },
        body: JSON.stringify({ action }),
      });
    } catch (error) {
      // The killed node may be the one that serves this page. The frame already reports that.
      if (!(error instanceof NoResponse)) devError.value = error;
    }
    await refreshNodes();
    setBusy(false);
  };
  const button = (action: Action, label: string, isOff = false) => (
    <button
      type="button"
      aria-label={`${label} ${node}`}
      disabled={isOff || isStale.value}
      aria-busy={isBusy}
      onClick={() => void (isBusy ? undefined : act(action))}
    >
      {label}
    </button>
  );
  return (
    <div class="dev">
      {state === "ended" ? button("start", "Start") : button("kill", "Kill")}
      {state === "paused"
        ? button("resume", "Resume")
        : button("pause", "Pause", state === "ended")}
    </div>
  );
}
