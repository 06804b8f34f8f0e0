// Chaos Mesh's schemas are not in this repository. These tests check that the experiments fit the pods of
// deploy/kubernetes, which are generated from the Helm chart.
import { readdirSync } from "node:fs";
import { join, posix } from "node:path";
import { expect, test } from "vitest";
import { parse, parseAllDocuments } from "yaml";
import { OPTIONS } from "../../../src/core/config/config.ts";
import { read, ROOT } from "./support.ts";

type Labels = Readonly<Record<string, string>>;

interface Selector {
  readonly labelSelectors: Labels;
  readonly expressionSelectors?: readonly {
    readonly key: string;
    readonly operator: "In" | "NotIn";
    readonly values: readonly string[];
  }[];
}

interface Spec {
  readonly selector: Selector;
  readonly target?: { readonly selector: Selector };
  readonly duration?: string;
  readonly containerNames?: readonly string[];
  readonly volumePath?: string;
  readonly path?: string;
  readonly timeOffset?: string;
}

interface Template extends Readonly<Record<string, unknown>> {
  readonly name: string;
  readonly templateType: string;
  readonly children?: readonly string[];
}

interface Workload {
  readonly template: {
    readonly metadata: { readonly labels: Labels };
    readonly spec: {
      readonly containers: readonly {
        readonly name: string;
        readonly env: readonly { readonly name: string; readonly value?: string }[];
        readonly volumeMounts: readonly unknown[];
      }[];
    };
  };
  readonly volumeClaimTemplates?: readonly { readonly metadata: { readonly name: string } }[];
}

const FOLDER = "deploy/chaos-mesh";
const NAMES = readdirSync(join(ROOT, FOLDER))
  .map((file) => file.replace(/\.yaml$/, ""))
  .filter((name) => name !== "workflow");

function experiment<T = Spec>(name: string): { readonly kind: string; readonly spec: T } {
  return parse(read(FOLDER, `${name}.yaml`)) as { kind: string; spec: T };
}

function workload(file: string, kind: string): Workload {
  const documents = parseAllDocuments(read("deploy/kubernetes", file));
  const found = documents.find((document) => document.get("kind") === kind);
  if (found === undefined) throw new Error(`${file} has no ${kind}`);
  return (found.toJS() as { spec: Workload }).spec;
}

const MEMBERS = workload("quorate.yaml", "StatefulSet");
const COORDINATORS = workload("coordinators.yaml", "Deployment");
const [CONTAINER] = MEMBERS.template.spec.containers;

/** The StatefulSet controller adds the index label. */
const PODS: readonly (readonly [name: string, labels: Labels])[] = [
  ...["0", "1", "2"].map((index) => {
    const labels = { ...MEMBERS.template.metadata.labels, "apps.kubernetes.io/pod-index": index };
    return [`member-${index}`, labels] as const;
  }),
  ["coordinator", COORDINATORS.template.metadata.labels],
];

function selected({ labelSelectors, expressionSelectors = [] }: Selector): readonly string[] {
  return PODS.filter(
    ([, labels]) =>
      Object.entries(labelSelectors).every(([key, value]) => labels[key] === value) &&
      expressionSelectors.every(
        ({ key, operator, values }) => values.includes(labels[key] ?? "") === (operator === "In"),
      ),
  ).map(([name]) => name);
}

test.for(NAMES)(
  "the Chaos Mesh experiment %s affects only the first member, so a quorum remains",
  (name) => {
    expect(selected(experiment(name).spec.selector)).toEqual(["member-0"]);
  },
);

test.for(["partition", "delay"])(
  "the Chaos Mesh experiment %s affects the links to all other nodes",
  (name) => {
    const { target } = experiment(name).spec;
    expect(target && selected(target.selector)).toEqual(["member-1", "member-2", "coordinator"]);
  },
);

test.for(["clock-skew", "container-kill", "io-error"])(
  "the Chaos Mesh experiment %s targets the node's container",
  (name) => {
    expect(experiment(name).spec.containerNames).toEqual([CONTAINER?.name]);
  },
);

test("the io-error experiment targets the whole volume that holds the data directory", () => {
  const { volumePath = "", path } = experiment("io-error").spec;
  const claim = MEMBERS.volumeClaimTemplates?.[0]?.metadata.name;
  expect(CONTAINER?.volumeMounts).toContainEqual({ name: claim, mountPath: volumePath });
  const data = CONTAINER?.env.find(({ name }) => name === "KV_DATA")?.value ?? "";
  expect(posix.dirname(data)).toBe(volumePath);
  expect(path).toBe(`${volumePath}/**/*`);
});

test("the clock-skew experiment shifts the clock by more than a node tolerates", () => {
  const seconds = Number(experiment("clock-skew").spec.timeOffset?.replace(/s$/, ""));
  expect(seconds * 1_000).toBeGreaterThan(Number(OPTIONS.clockOffsetMaxMs.default));
});

test("the Chaos Mesh workflow runs every experiment but io-error, with a recovery pause after each", () => {
  const { entry, templates } = experiment<{ entry: string; templates: Template[] }>(
    "workflow",
  ).spec;
  const named = (name: string): Template | undefined => templates.find((one) => one.name === name);
  const steps = named(entry)?.children ?? [];
  const faults = steps.filter((step) => step !== "recover");
  expect(faults.toSorted()).toEqual(NAMES.filter((name) => name !== "io-error"));
  expect(steps).toEqual(faults.flatMap((fault) => [fault, "recover"]));
  expect(named("recover")?.templateType).toBe("Suspend");

  for (const name of faults) {
    const { kind, spec } = experiment(name);
    // Chaos Mesh rejects a duration inside a workflow, where the template's deadline replaces it.
    const { duration = expect.any(String) as unknown, ...embedded } = spec;
    const field = kind.replace(/^./, (first) => first.toLowerCase());
    expect(named(name)).toEqual({
      name,
      templateType: kind,
      deadline: duration,
      [field]: embedded,
    });
  }
});
