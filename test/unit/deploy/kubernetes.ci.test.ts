import { readdirSync } from "node:fs";
import { expect, test } from "vitest";
import { parse, parseAllDocuments } from "yaml";
import { OPTIONS } from "../../../src/core/config/config.ts";
import { read, RULES } from "./support.ts";

// Static checks of the manifests. test/e2e/kubernetes checks the rest against a real control plane.

interface Selector {
  readonly matchLabels: object;
}

interface Manifest {
  readonly kind: string;
  readonly spec: {
    readonly template: {
      readonly spec: {
        readonly terminationGracePeriodSeconds: number;
        readonly containers: readonly {
          readonly image: string;
          readonly env: readonly { readonly name: string; readonly value?: string }[];
        }[];
      };
    };
    readonly selector: Selector;
    readonly podSelector: Selector;
    readonly ingress: readonly {
      readonly from: readonly { readonly podSelector?: Selector }[];
      readonly ports: readonly { readonly port: string }[];
    }[];
  };
}

const MANIFESTS = ["quorate.yaml", "coordinators.yaml"]
  .flatMap((file) => parseAllDocuments(read("deploy/kubernetes", file)))
  .map((document) => document.toJS() as Manifest);
const WORKLOADS = MANIFESTS.filter(({ kind }) => ["StatefulSet", "Deployment"].includes(kind));

test("the Helm chart and the Kubernetes manifests have the version of package.json", () => {
  const { version } = JSON.parse(read("package.json")) as { readonly version: string };
  expect(parse(read("deploy/helm/quorate/Chart.yaml"))).toMatchObject({
    version,
    appVersion: version,
  });
  const images = WORKLOADS.map(({ spec }) => spec.template.spec.containers[0]?.image);
  expect(images).toEqual([`quorate:${version}`, `quorate:${version}`]);
});

test.each(readdirSync(RULES))(
  "the Helm chart's copy of %s matches the Prometheus rules (fix with `npm run manifests`)",
  (file) => {
    expect(parse(read("deploy/helm/quorate/rules", file))).toEqual(
      parse(read("deploy/prometheus/rules", file)),
    );
  },
);

test.each(WORKLOADS)(
  "the termination grace period of the $kind exceeds the drain time",
  ({ spec }) => {
    const { containers, terminationGracePeriodSeconds } = spec.template.spec;
    const notice = containers[0]?.env.find(({ name }) => name === "KV_DRAIN_NOTICE_MS");
    expect(terminationGracePeriodSeconds * 1_000).toBeGreaterThan(
      Number(notice?.value) + Number(OPTIONS.drainTimeoutMs.default),
    );
  },
);

test("the network policies open the members' peer port to members and coordinators only", () => {
  const [members, coordinators] = WORKLOADS.map(({ spec }) => spec.selector);
  const allowed = MANIFESTS.filter(({ kind }) => kind === "NetworkPolicy").flatMap(({ spec }) =>
    spec.ingress
      .filter(({ ports }) => ports.some(({ port }) => port === "peer"))
      .map(({ from }) => ({ from, to: spec.podSelector })),
  );
  expect(allowed).toEqual([
    { from: [{ podSelector: members }], to: members },
    { from: [{ podSelector: coordinators }], to: members },
  ]);
});
