import type { Reading } from "../../../../client/responses/reading.ts";
import { Refusal } from "../../../parts/request.ts";
import { ErrorNotice, Notice } from "../../../parts/notice.tsx";
import { Content } from "../value/content/content.tsx";
import { ValueFacts } from "../value/value-facts.tsx";
import type { Writing } from "./use-write.ts";
import { Overtaken } from "./write.ts";

interface WriteProblemProps {
  readonly writing: Writing;
  /** Writes over what somebody else has written meanwhile, now that it was seen. */
  readonly onOverwrite?: (now: Reading) => void;
}

/** Why a write failed, what is certain about it, and how to go on. */
export function WriteProblem({ writing, onOverwrite }: WriteProblemProps) {
  const { error, again, isBusy } = writing;
  if (error === undefined) return null;
  if (error instanceof Overtaken) {
    return (
      <Notice tone="warn">
        <p>
          <strong>{error.message}</strong> This is there now:
        </p>
        <Present now={error.now} />
        {onOverwrite !== undefined && (
          <button type="button" disabled={isBusy} onClick={() => onOverwrite(error.now)}>
            Write mine over it
          </button>
        )}
      </Notice>
    );
  }
  if (again !== undefined) {
    return (
      <>
        <ErrorNotice error={error} />
        <Notice tone="warn">
          <p>
            <strong>Nobody knows yet whether this was written.</strong> It may be there, or still
            come. To be certain, send it again: it counts once.
          </p>
          <button type="button" disabled={isBusy} onClick={() => void again()}>
            Send it again
          </button>
        </Notice>
      </>
    );
  }
  if (error instanceof Refusal && error.status === 403) {
    return <Notice tone="bad">You may read this bucket, but not write to it.</Notice>;
  }
  return <ErrorNotice error={error} />;
}

function Present({ now }: { now: Reading }) {
  switch (now.kind) {
    case "absent":
      return <p>Nothing: the key was deleted, or has expired.</p>;
    case "value":
      return (
        <div class="stack conflicting">
          <ValueFacts found={now} />
          <Content {...now} />
        </div>
      );
    case "siblings":
      return <p>{now.siblings.length} values beside each other.</p>;
  }
}
