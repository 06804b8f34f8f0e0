import { shownState } from "../../../core/mirror/shown-state.ts";
import type { MirrorStatus } from "../../../core/mirror/status.ts";
import { lagText, mirrorFindings } from "../../../health/convergence/mirrors.ts";
import { Badge } from "../../parts/badge.tsx";
import { Card } from "../../parts/card.tsx";
import { linkTo } from "../navigation/place.ts";
import { mirrors } from "../node/mirrors.ts";

const COLUMNS = ["Bucket", "State", "Lag", "This site", "Other site"];

/** The mirrored buckets. The findings explain any that is not healthy. */
export function Mirrors() {
  if (mirrors.value.length === 0) return null;
  return (
    <Card title="Mirrors" class="mirrors">
      <div class="scrolls">
        <table>
          <thead>
            <tr>
              {COLUMNS.map((name) => (
                <th key={name} scope="col">
                  {name}
                </th>
              ))}
            </tr>
          </thead>
          <tbody>
            {mirrors.value.map((mirror) => (
              <Row key={mirror.bucket} mirror={mirror} />
            ))}
          </tbody>
        </table>
      </div>
    </Card>
  );
}

function Row({ mirror }: { readonly mirror: MirrorStatus }) {
  const { bucket, lagSeconds, peerUrls, role, writable } = mirror;
  const { notes, problems } = mirrorFindings([mirror]);
  const tone = problems.length > 0 ? "bad" : notes.length > 0 ? "warn" : "good";
  return (
    <tr>
      <td>
        <a href={linkTo("keys", bucket)}>{bucket}</a>
      </td>
      <td>
        <Badge tone={tone}>{shownState(mirror)}</Badge>
      </td>
      <td>{lagText(lagSeconds)}</td>
      <td>{writable ? role : `${role}, read-only`}</td>
      <td class="soft" title={peerUrls.join(", ")}>
        {peerUrls[0]}
        {peerUrls.length > 1 && ` and ${peerUrls.length - 1} more`}
      </td>
    </tr>
  );
}
