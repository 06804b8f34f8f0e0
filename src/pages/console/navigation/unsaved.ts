import { useLayoutEffect } from "preact/hooks";
import { queryClient } from "../node/queries.ts";

/** The forms on the page that hold input that is not saved. */
const unsavedForms = new Set<{ readonly mayBeApplied: boolean }>();

addEventListener("beforeunload", (event) => {
  if (hasUnsaved()) event.preventDefault();
});

/**
 * Makes the console ask before it leaves this form: by a link, Back, a reload or a logout.
 *
 * @param mayBeApplied whether the form has sent a write whose outcome is unknown
 */
export function useUnsaved(isUnsaved: boolean, { mayBeApplied = false } = {}): void {
  useLayoutEffect(() => {
    if (!isUnsaved) return undefined;
    const form = { mayBeApplied };
    unsavedForms.add(form);
    return () => void unsavedForms.delete(form);
  }, [isUnsaved, mayBeApplied]);
}

export function hasUnsaved(): boolean {
  return unsavedForms.size > 0;
}

/** Asks the user if there is unsaved input. @returns whether to leave */
export function confirmLeave(): boolean {
  if (!hasUnsaved()) return true;
  const isSent = queryClient.isMutating() > 0 || [...unsavedForms].some((it) => it.mayBeApplied);
  return confirm(
    isSent
      ? "Your change was sent, and may be applied even if you leave. Leave anyway?"
      : "Discard unsaved changes?",
  );
}
