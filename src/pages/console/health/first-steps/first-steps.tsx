import { useEffect, useState } from "preact/hooks";
import { Card } from "../../../parts/card.tsx";
import { nodes } from "../../node/nodes.ts";
import { FirstKey } from "./first-key.tsx";
import { hasNoKeys } from "./store.ts";
import type { Stored } from "./store.ts";
import { StoredKey } from "./stored-key.tsx";

/** Invites the user of a new, empty cluster to store a first key. Other clusters never show it. */
export function FirstSteps() {
  const [isEmpty, setEmpty] = useState(false);
  const [stored, setStored] = useState<Stored>();
  const isNew = nodes.value?.nodes.some(({ status }) => status?.buckets.length === 1) === true;
  useEffect(() => {
    // If the listing fails, do not show the invitation.
    if (isNew) void hasNoKeys().then(setEmpty, () => undefined);
  }, [isNew]);
  if (stored !== undefined) {
    return (
      <Card title="Your first key">
        <StoredKey stored={stored} />
      </Card>
    );
  }
  if (!isEmpty) return null;
  return (
    <Card title="Store your first key">
      <FirstKey onStored={setStored} />
    </Card>
  );
}
