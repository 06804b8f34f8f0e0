import "./badge.css";
import type { ComponentChildren } from "preact";

/** `quiet` is neutral. */
export type Tone = "good" | "warn" | "bad" | "quiet";

/** A status label. The text carries the meaning; the colour only reinforces it. */
export function Badge({ tone, children }: { tone: Tone; children: ComponentChildren }) {
  return <span class={`badge ${tone}`}>{children}</span>;
}
