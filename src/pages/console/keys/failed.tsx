import { ErrorNotice } from "../../parts/notice.tsx";

/** Shown instead of content that failed to load, with a retry button. */
export function Failed({ error, onRetry }: { error: unknown; onRetry: () => void }) {
  return (
    <div class="stack">
      <ErrorNotice error={error} />
      <div>
        <button type="button" onClick={onRetry}>
          Retry
        </button>
      </div>
    </div>
  );
}
