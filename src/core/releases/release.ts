import { VERSION } from "./build.ts";

/** The release whose formats this build writes after finalisation. Patch releases add no formats. */
export const FORMAT_RELEASE = withoutPatch(VERSION);
/**
 * Every feature up to this release is unconditional. So peers on earlier releases are rejected, and a cluster serves
 * clients only once it is finalised at this one. The data directories of earlier releases remain readable.
 */
export const BASELINE = "0.12.0";
/** The release assumed for a peer that sends no node info. */
export const RELEASE_WITHOUT_NODE_INFO = "0.1.0";

/** Whether a release came before another one: major, minor and patch number, in this order. */
export function isEarlier(release: string, than: string): boolean {
  const [a, b] = [numbersOf(release), numbersOf(than)];
  const at = a.findIndex((number, i) => number !== b[i]);
  return at >= 0 && (a[at] ?? 0) < (b[at] ?? 0);
}

/** Whether the text is a release number, optionally with a suffix that a later release may add. */
export function isRelease(text: unknown): text is string {
  return typeof text === "string" && /^\d{1,5}\.\d{1,5}\.\d{1,5}(-[\w.-]{1,32})?$/.test(text);
}

/** The release with its patch number set to 0, since patch releases add no formats. */
export function withoutPatch(release: string): string {
  return `${release.split(".", 2).join(".")}.0`;
}

function numbersOf(release: string): readonly number[] {
  return release.split(/[.-]/, 3).map(Number);
}
