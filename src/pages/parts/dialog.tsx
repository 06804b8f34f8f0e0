import "./dialog.css";
import { useEffect, useId, useRef } from "preact/hooks";
import type { ComponentChildren } from "preact";
import { Dismiss } from "./dismiss.tsx";
import { ErrorNotice } from "./error-notice.tsx";
import { FailedChange } from "./errors.ts";
import { useChange } from "./use-change.ts";

interface DialogProps {
  readonly title: string;
  /** The label of the confirm button. Use a verb: "Delete", not "OK". */
  readonly action: string;
  /** Label of the button that closes the dialog. The default is "Cancel". */
  readonly dismiss?: string;
  readonly isDangerous?: boolean;
  /** false: the action is disabled, because the input is invalid. */
  readonly isReady?: boolean;
  /** Performs the action. If it rejects, the dialog stays open and shows the error. */
  readonly onAct: () => Promise<void>;
  readonly onClose: () => void;
  readonly children: ComponentChildren;
}

/** A modal confirmation dialog. It is open for as long as it is rendered. */
export function Dialog(props: DialogProps) {
  const { title, action, isDangerous = false, isReady = true, onAct, onClose, children } = props;
  const element = useRef<HTMLDialogElement>(null);
  const id = useId();
  const change = useChange(() => onAct().then(onClose));
  const { error, isPending } = change;
  useEffect(() => element.current?.showModal(), []);
  useEffect(() => {
    // On a phone, the error appears below the visible part of a long form.
    if (error !== null) element.current?.scrollTo({ top: element.current.scrollHeight });
  }, [error]);
  // Only the same write is a safe retry, so the fields keep the values that were sent.
  const isSent = isPending || (error instanceof FailedChange && error.isOutcomeUnknown);
  const act = (event: Event): void => {
    event.preventDefault();
    change.send();
  };
  // Escape would look like a cancellation. A browser lets a page prevent only the first press.
  const closed = (): void => (isPending ? element.current?.showModal() : onClose());
  return (
    <dialog ref={element} aria-labelledby={id} onClose={closed}>
      <form class="stack" onSubmit={act}>
        <h2 id={id}>{title}</h2>
        <fieldset class="stack plain" disabled={isSent}>
          {children}
        </fieldset>
        {error !== null && <ErrorNotice error={error} />}
        <footer>
          <Dismiss change={change} label={props.dismiss} onClick={() => element.current?.close()} />
          <button
            type="submit"
            class={isDangerous ? "danger" : "primary"}
            disabled={isPending || !isReady}
          >
            {action}
          </button>
        </footer>
      </form>
    </dialog>
  );
}
