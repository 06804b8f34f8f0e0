import { useRef, useState } from "preact/hooks";
import type { Plan, PlanRequest } from "../../../../client/calls/plan-calls.ts";
import { toConfirm } from "../../../../health/plans/confirming.ts";
import { plannedText } from "../../../../health/plans/planned-text.ts";
import { Dialog } from "../../../parts/dialog.tsx";
import { GuaranteeWarning } from "../guarantees/guarantee-warning.tsx";
import { weakenedBuckets } from "../../../../health/plans/lost-guarantees.ts";
import { newest } from "../known.ts";
import { makePlan } from "./plan-requests.ts";
import { discard } from "./drafted.ts";
import { RiskList } from "./risk-list.tsx";
import { sentence } from "../format.ts";

interface ConfirmProps {
  readonly spec: PlanRequest;
  readonly plan: Plan;
  /** A description of the data at risk; undefined if there is none. */
  readonly risk: string | undefined;
  readonly onClose: () => void;
}

/** Confirms a rebalance. Possible data loss from removing dead members is confirmed in a second dialog. */
export function Confirm({ spec, onClose, plan, risk }: ConfirmProps) {
  const [isConfirmingLoss, setConfirmingLoss] = useState(false);
  const isContinuing = useRef(false);
  const begin = async (more: Partial<PlanRequest> = {}): Promise<void> => {
    await makePlan({ ...spec, ...more });
    discard();
  };
  if (risk !== undefined && isConfirmingLoss) {
    return (
      <Dialog
        key="loss"
        title="Accept possible data loss?"
        action="Accept data loss and start"
        isDangerous
        onAct={() => begin({ acceptDataLoss: true })}
        onClose={onClose}
      >
        <RiskList dead={spec.dead ?? []} description={sentence(risk)} />
      </Dialog>
    );
  }
  const removal = toConfirm(spec);
  const weakened = weakenedBuckets(plan, newest.value?.buckets ?? []);
  return (
    <Dialog
      key="change"
      title={removal === undefined ? "Start the rebalance?" : "Remove members?"}
      action={risk === undefined ? "Start" : "Continue"}
      isDangerous={removal !== undefined || weakened.length > 0}
      onAct={async () => {
        if (risk === undefined) return begin();
        isContinuing.current = true;
        setConfirmingLoss(true);
      }}
      onClose={() => {
        if (!isContinuing.current) onClose();
      }}
    >
      <p>{plannedText(plan)}.</p>
      {weakened.map((bucket) => (
        <GuaranteeWarning key={bucket.name} {...bucket} />
      ))}
      {removal !== undefined && (
        <p>
          {sentence(removal.what)} {removal.advice}
        </p>
      )}
      {(spec.leave ?? []).length > 0 && (
        <p class="soft">
          A decommissioned member serves clients until it has left the cluster. You can then stop
          it. It cannot restart with its current data directory.
        </p>
      )}
    </Dialog>
  );
}
