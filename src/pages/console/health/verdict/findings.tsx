import "./findings.css";
import type { Problem } from "../../../../health/report.ts";
import { Card } from "../../../parts/card.tsx";
import { Prose } from "../../../parts/prose.tsx";
import { linkTo } from "../../navigation/place.ts";
import { isPartitioned } from "../../node/node-state.ts";
import { nodes } from "../../node/nodes.ts";
import { health } from "./current.ts";
import type { DevNodeView } from "../../../../ports/dev-nodes.ts";

/** The problems, each with its advice, followed by informational notes. */
export function Findings() {
  const found = health.value;
  if (found === undefined) return null;
  const { notes, problems, transfer } = found;
  return (
    <>
      {problems.length > 0 && (
        <Card title="Problems" class="findings">
          <ul>
            {problems.map((problem) => (
              <Finding key={problem.what} problem={problem} />
            ))}
          </ul>
        </Card>
      )}
      {(transfer !== null || notes.length > 0) && (
        <Card title="Notes" class="findings">
          <ul>
            {transfer !== null && (
              <li>
                <Prose text={sentence(transfer)} />. <a href={linkTo("cluster")}>View progress</a>
              </li>
            )}
            {notes.map((note) => (
              <li key={note}>
                <Prose text={sentence(note)} />
              </li>
            ))}
          </ul>
        </Card>
      )}
    </>
  );
}

function Finding({ problem }: { problem: Problem }) {
  const { advice, node, what } = problem;
  const stopped = nodes.value?.dev?.find((dev) => dev.node === node && dev.state !== "running");
  if (stopped !== undefined) return <Stopped dev={stopped} />;
  if (typeof node === "string" && isPartitioned(node, nodes.value ?? {})) {
    return (
      <li>
        <h3>
          {node} is partitioned from {nodes.value?.node}
        </h3>
        <p>Clients still reach it. Click Heal below the nodes, and it catches up automatically.</p>
      </li>
    );
  }
  return (
    <li>
      <h3>
        <Prose text={sentence(what)} />
      </h3>
      <p>
        <Prose text={advice} />
      </p>
    </li>
  );
}

/** Replaces the diagnosis for a node that the user has stopped or paused in `kv dev`. */
function Stopped({ dev: { node, state } }: { dev: DevNodeView }) {
  return (
    <li>
      <h3>
        {node} {state === "paused" ? "is paused" : "is stopped"}
      </h3>
      <p>
        {state === "paused" ? "Click Resume on its card." : "Click Start on its card."} It catches
        up automatically.
      </p>
    </li>
  );
}

/** Capitalises a message, unless it starts with a node name. */
function sentence(text: string): string {
  const [first = ""] = text.split(/[\s,:]/, 1);
  const isName = nodes.value?.nodes.some(({ node }) => node === first) === true;
  return isName ? text : text.charAt(0).toUpperCase() + text.slice(1);
}
