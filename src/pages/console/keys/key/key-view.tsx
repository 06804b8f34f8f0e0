import "./key-view.css";
import type { Bucket } from "../../../../client/calls/bucket-calls.ts";
import { KeyHistory } from "../history/key-history.tsx";
import { KeyLock } from "../lock/key-lock.tsx";
import type { ByteText } from "../names/byte-text.ts";
import { labelOf } from "../names/label.ts";
import type { Pane } from "../names/place.ts";
import { Replicas } from "../replicas/replicas.tsx";
import { isOperator } from "../../node/user.ts";
import { KeyValue } from "./key-value.tsx";
import { linkToPane } from "../names/here.ts";

const TABS: readonly (readonly [pane: Pane, title: string])[] = [
  ["value", "Value"],
  ["history", "History"],
  ["replicas", "Replicas"],
  ["lock", "Lock"],
];

interface KeyViewProps {
  readonly bucket: Bucket;
  readonly keyName: ByteText;
  readonly pane: Pane;
}

export function KeyView({ bucket, keyName, pane: wanted }: KeyViewProps) {
  const isHidden: Partial<Record<Pane, boolean>> = {
    history: !bucket.historySeconds,
    lock: bucket.mode !== "strong",
    replicas: !isOperator.value,
  };
  const tabs = TABS.filter(([tab]) => isHidden[tab] !== true);
  const pane = tabs.some(([tab]) => tab === wanted) ? wanted : "value";
  return (
    <section class="card key-view" aria-label={`Key ${labelOf(keyName)}`}>
      <h2 class="mono">{labelOf(keyName)}</h2>
      <nav class="tabs" aria-label="Key details">
        {tabs.map(([tab, title]) => (
          <a
            key={tab}
            href={linkToPane(bucket.name, keyName, tab)}
            aria-current={tab === pane ? "page" : undefined}
          >
            {title}
          </a>
        ))}
      </nav>
      {pane === "value" && <KeyValue bucket={bucket} keyName={keyName} />}
      {pane === "history" && <KeyHistory bucket={bucket} keyName={keyName} />}
      {pane === "replicas" && <Replicas bucket={bucket.name} keyName={keyName} />}
      {pane === "lock" && <KeyLock address={{ bucket: bucket.name, key: keyName }} />}
    </section>
  );
}
