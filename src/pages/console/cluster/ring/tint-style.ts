import type { CSSProperties } from "preact";
import type { Tint } from "./model/tints.ts";

/** For elements whose colour is `var(--tint)`. */
export function tintStyle({ tint }: { readonly tint: Tint }): CSSProperties {
  return { "--hue": `${tint.hue}`, "--shade": `${tint.shade}` };
}
