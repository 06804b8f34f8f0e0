import type { ReadResult } from "../../../../client/responses/reading.ts";
import { Notice } from "../../../parts/notice.tsx";
import { Content } from "../value/content/content.tsx";
import { ValueFacts } from "../value/value-facts.tsx";
import type { Writing } from "./use-write.ts";
import { WriteConflict } from "./write.ts";
import { KeyExists } from "./key-writer.ts";
import { linkToPane } from "../names/here.ts";
import { FailedChange } from "../../../parts/errors.ts";
import { ErrorNotice } from "../../../parts/error-notice.tsx";

interface WriteProblemProps {
  readonly writing: Writing;
  readonly onRetry: () => void;
  /** Overwrites the concurrent value after the user has seen it. */
  readonly onOverwrite?: (now: ReadResult) => void;
}

export function WriteProblem({ writing, onRetry, onOverwrite }: WriteProblemProps) {
  const { error, isPending } = writing;
  if (error === null) return null;
  if (error instanceof WriteConflict) {
    return (
      <Notice tone="warn">
        <p>
          <strong>{error.message}</strong> Current value:
        </p>
        <Present now={error.now} />
        {onOverwrite !== undefined && (
          <button type="button" disabled={isPending} onClick={() => onOverwrite(error.now)}>
            Overwrite
          </button>
        )}
      </Notice>
    );
  }
  if (error instanceof KeyExists) {
    return (
      <Notice tone="warn">
        {error.message} <a href={linkToPane(writing.input?.bucket ?? "", error.key)}>Open key</a>
      </Notice>
    );
  }
  return (
    <>
      <ErrorNotice error={error} />
      {error instanceof FailedChange && error.isOutcomeUnknown && (
        <div>
          <button type="button" onClick={onRetry}>
            Retry
          </button>
        </div>
      )}
    </>
  );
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
