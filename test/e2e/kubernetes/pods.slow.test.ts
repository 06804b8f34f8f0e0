// Runs the Helm chart on a real Kubernetes control plane. A stand-in kubelet runs each pod as a local process.
import { mkdtempSync, readdirSync, rmSync, utimesSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { needsConda } from "../../support/conda-tools.ts";
import { ControlPlane, START_TIMEOUT_MS } from "../../support/kubernetes/control-plane.ts";
import { CHART, Namespace, WORKERS } from "../../support/kubernetes/namespace.ts";
import { ProcessKubelet } from "../../support/kubernetes/process-kubelet.ts";
import { createSecrets } from "../../support/kubernetes/secrets.ts";
import { documentedScripts } from "../../support/manual.ts";
import { needs } from "../../support/needs.ts";
import { folderPrefix } from "../../support/processes/leftovers.ts";

const canRun =
  needs("openssl") &&
  needsConda("kubernetes-server", "kubernetes-client", "kubernetes-helm", "etcd");

const VALUES = [
  "--set=tls.existingSecret=tls,tls.clients=verified,users.existingSecret=users",
  "--set=coordinators.enabled=true,coordinators.replicas=1,backup.enabled=true,backup.keep=1",
  // Speeds up the tests: a rebalance waits twice for the maximum request timeout.
  "--set-string=extraEnv[0].name=KV_REQUEST_TIMEOUT_MAX_MS,extraEnv[0].value=4000",
];

// The tests share one Helm release, so each depends on those before it.
describe.skipIf(!canRun)("the chart's pods as plain processes, with TLS and users", () => {
  let folder: string;
  let plane: ControlPlane;
  let namespace: Namespace;
  let kubelet: ProcessKubelet;

  beforeAll(async () => {
    folder = mkdtempSync(folderPrefix("test"));
    plane = await ControlPlane.start();
    namespace = await Namespace.create(plane, "kv", [...WORKERS, { name: "w4" }]);
    await namespace.create(...(await createSecrets(folder)));
    kubelet = new ProcessKubelet(namespace, folder);
  }, START_TIMEOUT_MS);

  afterAll(async () => {
    await using _ = plane;
    await kubelet.stop().finally(() => rmSync(folder, { recursive: true }));
  });

  /** Runs kv in the pod quorate-0. */
  async function exec(...args: readonly string[]): Promise<string> {
    const { exitCode, stdout, stderr } = await kubelet.exec("quorate-0", ...args);
    expect(exitCode, stdout.toString() + stderr).toBe(0);
    return stdout.toString();
  }

  const healthy = (): Promise<string> => plane.eventually(() => exec("status"));
  const scale = (replicas: number): Promise<string> =>
    namespace.helm("upgrade", "quorate", CHART, ...VALUES, `--set=replicas=${replicas}`);
  const replicas = (): Promise<readonly string[]> =>
    namespace.get("statefulset quorate", ".spec.replicas");

  /** Runs the PreSync hook of the rendered chart, as Argo CD does. @returns its pod's last phase and its output */
  async function preSync(count: number): Promise<string> {
    const only = [`--set=replicas=${count}`, "--show-only=templates/check-scale-down.yaml"];
    const job = await namespace.helm("template", "quorate", CHART, ...VALUES, ...only);
    expect(job).toContain("argocd.argoproj.io/hook: PreSync");
    await plane.kubectl(["create", "--namespace=kv", "--filename=-"], job);
    const pods = "pods --selector=job-name,app.kubernetes.io/component=check";
    const result = await plane.eventually(async () => {
      const [phase] = await namespace.get(pods, ".items[*].status.phase");
      expect(phase).toMatch(/Succeeded|Failed/);
      const [pod = ""] = await namespace.get(pods, ".items[*].metadata.name");
      return `${phase} ${kubelet.logs(pod)}`;
    });
    await plane.kubectl(["delete", "--namespace=kv", "--cascade=foreground", "--filename=-"], job);
    return result;
  }

  test("the check for Argo CD passes before the installation", async () => {
    expect(await preSync(3)).toMatch(/^Succeeded/);
  });

  test("members and coordinators pass their probes, and `helm test` succeeds", async () => {
    await namespace.helm("install", "quorate", CHART, ...VALUES);
    await plane.eventually(async () => {
      const ready = await namespace.get("pods", '..conditions[?(@.type=="Ready")].status');
      // Three members and one coordinator.
      expect(ready).toEqual(["True", "True", "True", "True"]);
    });
    await healthy();
    await exec("put", "greeting", "hello");
    const outcome = await namespace.helm("test", "quorate").catch(String);
    expect(outcome, kubelet.logs("quorate-test")).toMatch(/Phase:\s+Succeeded/);
  });

  test("the CronJob writes a backup, keeps only `backup.keep` backups, and deletes abandoned partial files", async () => {
    const backups = kubelet.folderOfClaim("quorate-backup");
    const backUp = async (job: string): Promise<readonly string[]> => {
      await namespace.kubectl("create", "job", job, "--from=cronjob/quorate-backup");
      await namespace.kubectl("wait", `job/${job}`, "--for=condition=Complete", "--timeout=2m");
      return readdirSync(backups);
    };
    const [first, second] = [await backUp("first"), await backUp("second")];
    expect([first.length, second.length]).toEqual([1, 1]);
    expect(second).not.toEqual(first);

    const abandoned = "quorate-2020-01-01T00-00-00Z.backup.gz.part";
    const [running, foreign] = [abandoned.replace("2020", "2021"), `other-${abandoned}`];
    for (const name of [abandoned, running, foreign]) writeFileSync(join(backups, name), "");
    // Both are dated 1970, but the job must delete only its own cluster's file.
    for (const name of [abandoned, foreign]) utimesSync(join(backups, name), 0, 0);
    const parts = (await backUp("third")).filter((name) => name.endsWith(".part"));
    expect(parts).toEqual([foreign, running]);
  });

  test("with --existing replace, the documented restore job overwrites a key that has changed since the backup", async () => {
    await exec("put", "greeting", "changed");
    const [, restore = ""] = documentedScripts("operate/kubernetes.md", "Backups");
    const replacing = restore.replace("restore /backups", "$& --existing replace");
    expect(await kubelet.shell(replacing)).toMatchObject({ exitCode: 0 });
    await namespace.kubectl("wait", "job/restore", "--for=condition=Complete", "--timeout=2m");
    expect(await exec("get", "greeting")).toBe("hello");
  });

  test("a Helm upgrade from 3 to 4 pods is refused until `kv member add` has added the fourth member", async () => {
    await expect(scale(4)).rejects.toThrow("pre-upgrade hooks failed");
    expect(kubelet.logs("quorate-check-members")).toContain(
      "but the cluster has the members quorate-0 quorate-1 quorate-2.",
    );
    expect(await replicas()).toEqual(["3"]);

    await exec("member", "add", "quorate-3=quorate-3.quorate-peers.kv.svc:7180");
    await scale(4);
    await plane.eventually(async () => {
      expect(await exec("member", "ls")).toMatch(/^quorate-3 .* member$/m);
    });
  });

  test("a replaced pod rejoins after zones were assigned with `kv plan make`", async () => {
    await exec("plan", "make", "--zone=quorate-0=a,quorate-1=b,quorate-2=c,quorate-3=a", "--wait");
    await healthy();
    await namespace.kubectl("delete", "pod", "quorate-0");
    await plane.eventually(async () => expect(await exec("status")).toContain("https://quorate-3"));
    expect(await exec("get", "greeting", "-r", "all")).toBe("hello");
  });

  test("a Helm upgrade, rollback or Argo CD sync from 4 to 3 pods is refused until `kv member rm` has removed the fourth member", async () => {
    expect(await preSync(3)).toMatch(/^Failed .*would stop quorate-3/);
    await expect(scale(3)).rejects.toThrow("pre-upgrade hooks failed");
    await expect(namespace.helm("rollback", "quorate", "1")).rejects.toThrow("check-members");
    expect(await replicas()).toEqual(["4"]);
    // Helm leaves a refused rollback pending. Revision 3 is the deployed one.
    await namespace.helm("rollback", "quorate", "3");

    await exec("member", "rm", "quorate-3", "--yes", "--wait");
    expect(await preSync(3)).toMatch(/^Succeeded/);
    await scale(3);
    await namespace.kubectl("delete", "persistentvolumeclaim", "data-quorate-3");
    await plane.eventually(() => namespace.helm("test", "quorate"));
    await namespace.kubectl("delete", "pod", "quorate-0");
    await healthy();
    expect(await exec("get", "greeting", "-r", "all")).toBe("hello");
  });
});
