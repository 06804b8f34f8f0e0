import "./dialog.css";
import { useEffect, useId, useRef, useState } from "preact/hooks";
import type { ComponentChildren } from "preact";
import { ErrorNotice } from "./notice.tsx";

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
  const [error, setError] = useState<unknown>();
  const [isBusy, setBusy] = useState(false);
  useEffect(() => element.current?.showModal(), []);
  const act = async (event: Event): Promise<void> => {
    event.preventDefault();
    setBusy(true);
    setError(undefined);
    try {
      await onAct();
      onClose();
    } catch (raised) {
      setError(raised);
      setBusy(false);
    }
  };
  return (
    <dialog ref={element} aria-labelledby={id} onClose={onClose}>
      <form class="stack" onSubmit={(event) => void act(event)}>
        <h2 id={id}>{title}</h2>
        {children}
        {error !== undefined && <ErrorNotice error={error} />}
        <footer>
          <button type="button" onClick={() => element.current?.close()}>
            {props.dismiss ?? "Cancel"}
          </button>
          <button
            type="submit"
            class={isDangerous ? "danger" : "primary"}
            disabled={isBusy || !isReady}
          >
            {action}
          </button>
        </footer>
      </form>
    </dialog>
  );
}
