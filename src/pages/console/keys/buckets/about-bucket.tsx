import type { Bucket } from "../../../../client/calls/bucket-calls.ts";
import { Card } from "../../../parts/card.tsx";
import { linkTo } from "../../frame/place.ts";
import { Facts } from "../value/facts.tsx";
import { sizeText, spanText } from "../value/format.ts";
import { modeText, quorumText } from "./format.ts";

/** The bucket summary, shown until the user selects a key. */
export function AboutBucket({ bucket }: { bucket: Bucket }) {
  const { name, mode, ttlSeconds, valueBytesMax, changes } = bucket;
  return (
    <Card
      title={`Bucket ${name}`}
      aside={<a href={linkTo("cluster", "buckets", name)}>Guarantees and settings</a>}
    >
      <div class="stack">
        <Facts
          facts={[
            ["Mode", modeText(mode)],
            ["Replication", quorumText(bucket)],
            ["Default TTL", ttlSeconds === null ? "none" : spanText(ttlSeconds * 1_000)],
            ["Max value size", sizeText(valueBytesMax)],
            ["Change feed", changes === "on" ? "on" : "off"],
          ]}
        />
        <p class="soft">Select a key to see its value and replicas.</p>
      </div>
    </Card>
  );
}
