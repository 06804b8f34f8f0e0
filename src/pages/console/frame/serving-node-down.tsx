import { Notice } from "../../parts/notice.tsx";
import { nodes } from "../node/nodes.ts";

/** Shown when the node that served this page stops responding. It points to the console on other nodes. */
export function ServingNodeDown() {
  const known = nodes.value;
  const others = known?.dev?.filter(
    ({ node, state }) => node !== known.node && state === "running",
  );
  return (
    <Notice tone="bad">
      <p>
        <strong>{known?.node ?? location.host} is not responding.</strong> It serves this page, so
        the data shown may be out of date.
      </p>
      {others === undefined || others.length === 0 ? (
        <p>Every node serves this console. Open it on another node.</p>
      ) : (
        <p>
          Open the console on{" "}
          {others.map(({ node, url }, index) => (
            <span key={node}>
              {index > 0 && ", "}
              <a href={`${url}/${location.hash}`}>{node}</a>
            </span>
          ))}
          , where you can also restart {known?.node}.
        </p>
      )}
    </Notice>
  );
}
