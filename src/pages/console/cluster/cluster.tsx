import "./cluster.css";
import { useEffect } from "preact/hooks";
import { linkTo, place } from "../frame/place.ts";
import { isOperator } from "../node/user.ts";
import { Buckets } from "./buckets/buckets.tsx";
import { newest } from "./known.ts";
import { MembersTab } from "./members-tab.tsx";
import { planVersion, refreshPlan } from "./plan/current.ts";

/** The Cluster view: members, partition map and buckets. */
export function Cluster() {
  const [, part, name] = place.value;
  const count = newest.value?.buckets.length;
  const version = planVersion();
  useEffect(() => {
    const abort = new AbortController();
    void refreshPlan(abort.signal);
    return () => abort.abort();
  }, [version, isOperator.value]);
  return (
    <>
      <h1 class="unseen">Cluster</h1>
      <nav class="parts" aria-label="Cluster">
        <a href={linkTo("cluster")} aria-current={part === undefined ? "page" : undefined}>
          Members
        </a>
        <a
          href={linkTo("cluster", "buckets")}
          aria-current={part === "buckets" ? "page" : undefined}
        >
          Buckets {count !== undefined && <span class="soft">{count}</span>}
        </a>
      </nav>
      {part === "buckets" ? <Buckets chosen={name} /> : <MembersTab />}
    </>
  );
}
