import type { ClientPicture, NodePicture, Picture } from "../../model/run/picture.ts";
import type { Session } from "../play/session.ts";
import { Chip } from "./token.tsx";

interface ClientProps {
  readonly node: NodePicture;
  readonly picture: Picture;
  readonly session: Session;
}

/** A client, with its two buttons and its last result. */
export function Client({ node, picture, session }: ClientProps) {
  const { client, id, number } = node;
  const isCart = session.settings.value.habit === "cart";
  const isBusy = client.doing !== undefined || picture.isFull;
  return (
    <div class={`client ${client.last?.tone ?? "quiet"}`}>
      <p class="owner">Client of {id}</p>
      <p class="result">
        <LastResult client={client} id={id} />
      </p>
      <div class="pair" role="group" aria-label={`Client of ${id}`}>
        {(["write", "read"] as const).map((kind) => (
          <button
            key={kind}
            type="button"
            aria-disabled={isBusy}
            aria-label={`${kind === "write" ? (isCart ? "Add to the cart" : "Write") : "Read"} through ${id}`}
            onClick={() => !isBusy && session.do({ kind, node: number })}
          >
            {kind === "write" ? (isCart ? "Add" : "Write") : "Read"}
          </button>
        ))}
      </div>
    </div>
  );
}

function LastResult({ client, id }: { client: ClientPicture; id: string }) {
  const { doing, last } = client;
  if (doing !== undefined)
    return <span class="soft">{doing === "read" ? "reading…" : "writing…"}</span>;
  if (last === undefined) return <span class="soft unused">client of {id}</span>;
  const { isFailed, kind, values } = last;
  if (isFailed) return <>{kind === "read" ? "read failed" : "write failed"}</>;
  return (
    <>
      {kind === "read" ? "read " : "wrote "}
      {values.length === 0 ? "nothing" : values.map((value) => <Chip key={value} value={value} />)}
    </>
  );
}
