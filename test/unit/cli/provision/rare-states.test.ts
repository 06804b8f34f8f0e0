// States that take several faults in one order, so that 2,000 random runs may miss them.
import { expect, test } from "vitest";
import { leadOver } from "../../../../src/cli/provision/directory-age.ts";
import {
  nextStep,
  type DirectoryState,
  type NodeState,
  type RotationState,
} from "../../../../src/cli/provision/rotation-plan.ts";
import { caOf, Machine, type Bundle } from "./model/cluster.ts";

const [FIRST, SECOND, RIVAL] = [caOf(1, 0), caOf(2, 1), caOf(2, 2)];

/** @param secrets those in use, and those in the files if they differ, as in "b,a then b" */
function node(
  id: string,
  secrets: string,
  cas: Bundle["cas"] = [FIRST],
  issuer = FIRST,
): NodeState {
  const [running = "", next = running] = secrets.split(" then ");
  const files = { secrets: next.split(","), cas, certificate: { serial: 1, issuer }, revision: 1 };
  const { report } = new Machine(id, files);
  const offered = { fingerprint: "1", issuer: issuer.keyId };
  return { ...report, secrets: running.split(","), isMember: true, offered, uptimeSeconds: 0 };
}

function directory(secrets: string, changes: Partial<DirectoryState> = {}): DirectoryState {
  const settled = { cas: [FIRST], caStage: undefined, canSign: true, loss: undefined };
  return { secrets: secrets.split(","), ...settled, ...changes };
}

function stepOf(state: Pick<RotationState, "directory" | "running"> & Partial<RotationState>) {
  return nextStep({
    memberCount: 3,
    unknown: [],
    dead: [],
    restartVerdict: () => "safe",
    areClientsReady: false,
    outdatedProxies: [],
    retiresNow: true,
    ...state,
  });
}

test("a majority overrules a member that returns with an abandoned secret, and a single member does not", () => {
  const [n1, n2, returned] = [node("n1", "a then c,a"), node("n2", "a"), node("n3", "b,a")];
  expect(leadOver(directory("c,a"), [n1, n2, returned], 3)).toBeUndefined();
  expect(leadOver(directory("c,a"), [n1, returned], 3)).toEqual({ id: "n3", kind: "secret" });
  expect(stepOf({ directory: directory("c,a"), running: [n1, n2, returned] })).toEqual({
    kind: "install",
    ids: ["n3", "n2"],
    forced: ["n3"],
  });
  expect(leadOver(directory("c,a"), [n1, node("n3", "b,a then c,a")], 3)).toBeUndefined();
});

test("a member that has missed a whole rotation does not outdate the directory, and restarts first", () => {
  const ahead = node("n1", "b,a then b");
  expect(leadOver(directory("b"), [ahead, node("n3", "a")], 3)).toBeUndefined();
  expect(
    stepOf({
      directory: directory("b"),
      running: [ahead, node("n3", "a then b")],
      restartVerdict: (id) => (id === "n3" ? "safe" : "unsafe"),
    }),
  ).toEqual({ kind: "restart", id: "n3" });
});

test("no installation is forced if most members would refuse it", () => {
  const running = [node("n1", "a"), node("n2", "a"), node("n3", "a")];
  expect(stepOf({ directory: directory("b"), running })).toMatchObject({ forced: [] });
});

test("a certificate from another rebuilt directory's CA outdates this one", () => {
  const running = [node("n1", "a", [FIRST, RIVAL], RIVAL)];
  const switched = directory("a", { cas: [FIRST, SECOND], caStage: "switch" });
  expect(leadOver(switched, running, 3)).toEqual({ id: "n1", kind: "certificate" });
});

test("only a stolen secret is retired before the clients trust the new CA", () => {
  const cas = [FIRST, SECOND];
  const stepAfter = (loss: DirectoryState["loss"]): unknown =>
    stepOf({
      directory: directory("b,a", { cas, caStage: "accept", loss }),
      running: [node("n1", "b,a", cas)],
    });
  expect(stepAfter(undefined)).toEqual({ kind: "await-clients" });
  expect(["a", "b"].map((secret) => stepAfter({ secret, users: [], isTheft: true }))).toEqual([
    { kind: "retire", secret: "retire", ca: false },
    { kind: "retire", secret: "replace", ca: false },
  ]);
});
