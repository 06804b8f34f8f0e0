import "./plan.css";
import { useState } from "preact/hooks";
import { progressOf } from "../../../../health/progress.ts";
import { Card } from "../../../parts/card.tsx";
import { Dialog } from "../../../parts/dialog.tsx";
import { Notice } from "../../../parts/notice.tsx";
import { layout, newest, statuses } from "../known.ts";
import { ended, isOperator, planStatus } from "./current.ts";
import { cancelPlan } from "./plan-requests.ts";
import { copiedShare } from "./copied.ts";
import { Ownership } from "./ownership.tsx";
import { listed } from "../../../../health/names.ts";
import { sentence } from "../words.ts";

/** The change that the cluster is making, until its end. */
export function InProgress() {
  const [isAsking, setAsking] = useState(false);
  const progress = progressOf(statuses.value);
  if (progress === undefined) return <Ended />;
  const copied =
    layout.value && copiedShare(layout.value, newest.value?.buckets ?? [], statuses.value);
  const plan = planStatus.value?.plan ?? undefined;
  return (
    <Card
      title="A change is under way"
      class="plan"
      aside={
        isOperator.value === true && (
          <button type="button" onClick={() => setAsking(true)}>
            Take it back…
          </button>
        )
      }
    >
      <div class="stack">
        <p>{progress.wanted}.</p>
        <progress aria-label="Copied" max={1} value={copied} />
        <p class="small soft" aria-live="polite">
          {sentence(progress.standing)}
        </p>
        {plan !== undefined && (
          <details>
            <summary>What each member holds</summary>
            <Ownership plan={plan} />
          </details>
        )}
      </div>
      {isAsking && (
        <Dialog
          title="Take the change back?"
          action="Take it back"
          onAct={cancelPlan}
          onClose={() => setAsking(false)}
        >
          <p>
            This takes back all that is under way, whoever asked for it. Every key is still where it
            was, so nothing is lost. A node that was joining needs an empty directory before it is
            added again.
          </p>
        </Dialog>
      )}
    </Card>
  );
}

function Ended() {
  if (ended.value === undefined) return null;
  const { isDone, plan } = ended.value;
  const left = plan.leave.length === 0 ? "" : ` ${listed(plan.leave)} can be stopped.`;
  return (
    <Notice tone={isDone ? "good" : "quiet"}>
      <div class="row">
        {isDone ? `The change is complete.${left}` : "The change was taken back."}
        <button type="button" class="plain end" onClick={() => (ended.value = undefined)}>
          Dismiss
        </button>
      </div>
    </Notice>
  );
}
