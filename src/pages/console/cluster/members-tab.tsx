import { Empty } from "../../parts/notice.tsx";
import { isOperator } from "../node/user.ts";
import { newest } from "./known.ts";
import { Members } from "./members/members.tsx";
import { drafted } from "./plan/drafted.ts";
import { PlanEditor } from "./plan/editor.tsx";
import { InProgress } from "./plan/in-progress.tsx";
import { RingCard } from "./ring/ring-card.tsx";

/** The Members tab: the partition map, the member table and the rebalance editor. */
export function MembersTab() {
  if (newest.value === undefined) {
    return <Empty>No cluster member responded. See the Health page for details.</Empty>;
  }
  return (
    <div class="places">
      <div class="change">
        <InProgress />
      </div>
      <RingCard />
      <div class="stack side">
        {isOperator.value && drafted.value !== undefined && <PlanEditor />}
        <Members aside={<PlanButton />} />
      </div>
    </div>
  );
}

function PlanButton() {
  if (drafted.value !== undefined) return null;
  if (!isOperator.value) return <span class="small soft">Only operators can change members</span>;
  return (
    <button type="button" onClick={() => (drafted.value = [])}>
      Plan rebalance
    </button>
  );
}
