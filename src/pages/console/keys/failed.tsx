import { ErrorNotice } from "../../parts/notice.tsx";

/** Stands in the place of what could not be read. */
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
