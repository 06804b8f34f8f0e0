import "./notice.css";
import type { ComponentChildren } from "preact";
import type { Tone } from "./badge.tsx";
import { Refusal } from "./request.ts";

/** Something to read before anything else. Screen readers say at once what is bad. */
export function Notice({ tone, children }: { tone: Tone; children: ComponentChildren }) {
  return (
    <div class={`notice ${tone}`} role={tone === "bad" ? "alert" : "status"}>
      {children}
    </div>
  );
}

/** Why something did not work, in the node's own words, and what its error means. */
export function ErrorNotice({ error }: { error: unknown }) {
  const code = error instanceof Refusal ? error.code : undefined;
  return (
    <Notice tone="bad">
      <p>{error instanceof Error ? error.message : String(error)}</p>
      {code !== undefined && (
        <p class="small">
          <a href={`v1/errors/${code}`} target="_blank" rel="noreferrer">
            Documentation for {code}
          </a>
        </p>
      )}
    </Notice>
  );
}

/** What stands in the place of a list that has nothing in it. */
export function Empty({ children }: { children: ComponentChildren }) {
  return <div class="empty">{children}</div>;
}
