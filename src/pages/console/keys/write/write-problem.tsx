import type { ReadResult } from "../../../../client/responses/reading.ts";
import { Refusal } from "../../../parts/request.ts";
import { ErrorNotice, Notice } from "../../../parts/notice.tsx";
import { Content } from "../value/content/content.tsx";
import { ValueFacts } from "../value/value-facts.tsx";
import type { Writing } from "./use-write.ts";
import { WriteConflict } from "./write.ts";

interface WriteProblemProps {
  readonly writing: Writing;
  /** Overwrites the concurrent value after the user has seen it. */
  readonly onOverwrite?: (now: ReadResult) => void;
}

export function WriteProblem({ writing, onOverwrite }: WriteProblemProps) {
  const { error, retry, isBusy } = writing;
  if (error === undefined) return null;
  if (error instanceof WriteConflict) {
    return (
      <Notice tone="warn">
        <p>
          <strong>{error.message}</strong> Current value:
        </p>
        <Present now={error.now} />
        {onOverwrite !== undefined && (
          <button type="button" disabled={isBusy} onClick={() => onOverwrite(error.now)}>
            Overwrite
          </button>
        )}
      </Notice>
    );
  }
  if (retry !== undefined) {
    return (
      <>
        <ErrorNotice error={error} />
        <Notice tone="warn">
          <p>
            <strong>The outcome of the write is unknown.</strong> It may have been applied, or may
            still be applied. Retrying is safe, because the retry is idempotent.
          </p>
          <button type="button" disabled={isBusy} onClick={() => void retry()}>
            Retry
          </button>
        </Notice>
      </>
    );
  }
  if (error instanceof Refusal && error.status === 403) {
    return <Notice tone="bad">You have read-only access to this bucket.</Notice>;
  }
  return <ErrorNotice error={error} />;
}

function Present({ now }: { now: ReadResult }) {
  switch (now.kind) {
    case "absent":
      return <p>None: the key was deleted or has expired.</p>;
    case "value":
      return (
        <div class="stack conflicting">
          <ValueFacts found={now} />
          <Content {...now} />
        </div>
      );
    case "siblings":
      return <p>{now.siblings.length} siblings.</p>;
  }
}
