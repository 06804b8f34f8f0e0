import "./key-view.css";
import type { Bucket } from "../../../../client/calls/bucket-calls.ts";
import type { ByteText } from "../names/byte-text.ts";
import { labelOf } from "../names/label.ts";
import { linkToKey } from "../names/place.ts";
import type { Pane } from "../names/place.ts";
import { Replicas } from "../replicas/replicas.tsx";
import { KeyValue } from "./key-value.tsx";

const TABS: readonly (readonly [pane: Pane, title: string])[] = [
  ["value", "Value"],
  ["replicas", "Replicas"],
];

interface KeyViewProps {
  readonly bucket: Bucket;
  readonly keyName: ByteText;
  readonly pane: Pane;
}

/** The detail pane of a key, with the Value and Replicas tabs. */
export function KeyView({ bucket, keyName, pane }: KeyViewProps) {
  return (
    <section class="card key-view" aria-label={`Key ${labelOf(keyName)}`}>
      <h2 class="mono">{labelOf(keyName)}</h2>
      <nav class="tabs" aria-label="Key details">
        {TABS.map(([tab, title]) => (
          <a
            key={tab}
            href={linkToKey(bucket.name, keyName, tab)}
            aria-current={tab === pane ? "page" : undefined}
          >
            {title}
          </a>
        ))}
      </nav>
      {pane === "replicas" ? (
        <Replicas bucket={bucket.name} keyName={keyName} />
      ) : (
        <KeyValue bucket={bucket} keyName={keyName} />
      )}
    </section>
  );
}
