import "./write.css";
import type { ComponentChildren } from "preact";
import { useRef, useState } from "preact/hooks";
import type { Bucket } from "../../../../client/calls/bucket-calls.ts";
import { contentsOf, type ReadResult } from "../../../../client/responses/reading.ts";
import { Dismiss } from "../../../parts/dismiss.tsx";
import { useUnsaved } from "../../navigation/unsaved.ts";
import { useNow } from "../use-now.ts";
import type { Draft } from "./draft.ts";
import { ExpiryFields } from "./expiry/expiry-fields.tsx";
import {
  defaultExpiry,
  hasPassed,
  latestExpiry,
  lifetimeOf,
  type Expiry,
} from "./expiry/expiry.ts";
import type { Writing } from "./use-write.ts";
import type { Content } from "./write.ts";
import { WriteProblem } from "./write-problem.tsx";

interface ValueFormProps {
  readonly bucket: Bucket;
  /** What the key held when the form was opened; undefined: it is a new key. */
  readonly seen: ReadResult | undefined;
  readonly draft: Draft;
  readonly writing: Writing;
  /** The label of the submit button. */
  readonly action: string;
  readonly isReady?: boolean;
  /** Whether the form has unsaved input. */
  readonly isChanged: boolean;
  /** @param now the concurrent value that the user has chosen to overwrite */
  readonly onSave: (content: Content, now?: ReadResult) => void;
  readonly onCancel: () => void;
  readonly children: ComponentChildren;
}

/** The common part of all forms that write a value: the expiry, the write's errors and the buttons. */
export function ValueForm(props: ValueFormProps) {
  const { bucket, seen, draft, writing, action, isReady = true, isChanged } = props;
  const { onSave, onCancel, children } = props;
  useUnsaved(isChanged, writing);
  const form = useRef<HTMLFormElement>(null);
  // After a conflict, the expiry to keep is that of the other client's value.
  const target = writing.conflicting ?? seen;
  const replaced = target === undefined ? [] : contentsOf(target);
  const expiresAt = latestExpiry(replaced);
  const nowMs = useNow(expiresAt);
  const hasExpired = hasPassed(expiresAt, nowMs);
  const [chosen, setChosen] = useState<Expiry>();
  const expiry = chosen ?? defaultExpiry(replaced, nowMs);
  const { content, warning } = draft;
  const canSave = isReady && content !== undefined && !writing.isPending;
  const save = (now?: ReadResult): void => {
    if (!canSave || form.current?.reportValidity() !== true) return;
    const isEmptied = content.value.length === 0 && replaced.length > 0;
    const question = isEmptied ? "The new value is empty (0 bytes)." : warning;
    if (question !== undefined && !confirm(`${question} Save it anyway?`)) return;
    onSave({ ...content, ...lifetimeOf(expiry) }, now);
  };
  return (
    <form
      ref={form}
      class="stack"
      onSubmit={(event) => {
        event.preventDefault();
        save();
      }}
    >
      {/* Text that is typed during a write would be lost when the form closes. */}
      <fieldset class="stack plain" disabled={writing.isPending}>
        {children}
        {warning !== undefined && (
          <p class="small warning" role="status">
            {warning}
          </p>
        )}
        <ExpiryFields
          bucket={bucket}
          currentExpiry={hasExpired ? undefined : expiresAt}
          expiry={expiry}
          onChange={(next) => setChosen(next.kind === "keep" ? undefined : next)}
        />
      </fieldset>
      {hasExpired && (
        <p class="small warning" role="status">
          The previous value has expired. The new one gets the expiry selected above.
        </p>
      )}
      <WriteProblem writing={writing} onRetry={() => save()} onOverwrite={save} />
      <footer class="row">
        <button type="submit" class="primary" disabled={!canSave}>
          {action}
        </button>
        <Dismiss change={writing} onClick={onCancel} />
      </footer>
    </form>
  );
}
