import type { Change } from "./use-change.ts";

interface DismissProps {
  readonly change: Pick<Change<never>, "isPending" | "mayBeApplied">;
  /** The default is "Cancel". */
  readonly label?: string | undefined;
  readonly onClick: () => void;
}

/** The button that leaves a form. A change that was sent cannot be recalled, so it never offers to cancel one. */
export function Dismiss({ change, label = "Cancel", onClick }: DismissProps) {
  if (change.isPending) return <InProgress />;
  return (
    <button type="button" onClick={onClick}>
      {change.mayBeApplied ? "Close" : label}
    </button>
  );
}

export function InProgress() {
  return (
    <span class="soft small" role="status">
      In progress… It can no longer be cancelled.
    </span>
  );
}
