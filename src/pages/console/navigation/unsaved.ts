import { useLayoutEffect } from "preact/hooks";

/** How many forms on the page hold input that is not saved. */
let unsavedForms = 0;

addEventListener("beforeunload", (event) => {
  if (hasUnsaved()) event.preventDefault();
});

/** Makes the console ask before it leaves this form: by a link, Back, a reload or a logout. */
export function useUnsaved(isUnsaved: boolean): void {
  useLayoutEffect(() => {
    if (!isUnsaved) return undefined;
    unsavedForms += 1;
    return () => {
      unsavedForms -= 1;
    };
  }, [isUnsaved]);
}

export function hasUnsaved(): boolean {
  return unsavedForms > 0;
}

/** Asks the user if there is unsaved input. @returns whether to leave */
export function confirmLeave(): boolean {
  return !hasUnsaved() || confirm("Discard unsaved changes?");
}
