import { ErrorNotice } from "../../parts/notice.tsx";

/** Shown instead of content that failed to load, with a retry button. */
export function Failed({ error, onAgain }: { error: unknown; onAgain: () => void }) {
  return (
    <div class="stack">
      <ErrorNotice error={error} />
      <div>
        <button type="button" onClick={onAgain}>
          Retry
        </button>
      </div>
    </div>
  );
}
