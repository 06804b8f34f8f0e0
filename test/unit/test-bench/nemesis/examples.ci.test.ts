// Runs examples/nemesis with stubs for the programs that they call.
// A nemesis file gives `kv test run` the shell commands that inject and undo each fault. The stubs log their
// calls, and remember paused containers and debug containers as files in $STATE.
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";
import { expect, test } from "vitest";
import { loadClusterControl } from "../../../../src/test-bench/nemesis/cluster-control.ts";
import { PROJECT } from "../../../support/project.ts";
import { temporaryFolder } from "../../../support/temporary-folder.ts";

// Logs the program's name and arguments.
const LOG = 'echo "${0##*/} $*" >>"$STATE/log"';
// If the command would run nft (the firewall tool) in a container, runs the nft stub.
const THEN_NFT = 'case "$*" in *" nft -f -") nft ;; esac';
const STUBS = {
  docker: `case "$*" in
    "compose ps --quiet --status paused "*) if [ -e "$STATE/$6" ]; then echo "id-$6"; fi ;;
    "compose ps --quiet "*) echo "id-$4" ;;
    "compose pause "*) ${LOG}; touch "$STATE/$3" ;;
    "compose unpause "*) ${LOG}; rm "$STATE/$3" ;;
    *) ${LOG}; ${THEN_NFT} ;;
  esac`,
  kubectl: `case $1 in
    get) if [ -e "$STATE/$3" ]; then echo nemesis; fi ;;
    debug) echo "kubectl debug $2" >>"$STATE/log"; [ ! -e "$STATE/$2" ] && touch "$STATE/$2" ;;
    wait) ;;
    *) ${LOG}; ${THEN_NFT} ;;
  esac`,
  ssh: 'while [ "$1" != -- ]; do shift; done; echo "ssh $2" >>"$STATE/log"; sh -c "$3"',
  sudo: 'shift; "$STATE/$@"',
  // Like systemd 255, it fails when it sends SIGKILL to all processes of a unit that has threads.
  systemctl: `${LOG}; case "$*" in
    *"--kill-who main"*) ;;
    *KILL*) echo "Failed to send signal SIGKILL to auxiliary processes" >&2; exit 1 ;;
  esac`,
  nft: `if grep -q "^delete table"; then echo "rules deleted"; else echo "rules added"; fi >>"$STATE/log"`,
};

async function loadExample(name: string, overrides: Partial<typeof STUBS> = {}) {
  const folder = temporaryFolder();
  for (const [program, script] of Object.entries({ ...STUBS, ...overrides })) {
    writeFileSync(join(folder, program), `#!/bin/sh\n${script}\n`, { mode: 0o755 });
  }
  const env = { PATH: `${folder}:${process.env["PATH"]}`, STATE: folder };
  const file = join(PROJECT, "examples/nemesis", `${name}.json`);
  const control = await loadClusterControl(file, { endpoints: [], env });
  return {
    control,
    commandLog: () => readFileSync(join(folder, "log"), "utf8").trim().split("\n"),
  };
}

const NFT_CONTAINER =
  "docker run --rm -i --network container:id-kv1 --cap-add NET_ADMIN nicolaka/netshoot:v0.13 nft -f -";
const NFT_EXEC = "kubectl exec -i quorate-0 --container nemesis -- nft -f -";
const SSH = "ssh kv1.example.com";

// The log after injecting and undoing a network partition, a kill and (except with kubectl) a pause.
const EXPECTED = {
  "docker-compose": [
    [NFT_CONTAINER, "rules added", NFT_CONTAINER, "rules deleted"],
    ["docker compose kill kv1", "docker compose start kv1"],
    ["docker compose pause kv1", "docker compose unpause kv1"],
  ],
  kubectl: [
    ["kubectl debug quorate-0", NFT_EXEC, "rules added", NFT_EXEC, "rules deleted"],
    ["kubectl delete pod quorate-0 --now"],
  ],
  ssh: [
    [SSH, "rules added", SSH, "rules deleted"],
    [SSH, "systemctl kill --kill-who main --signal KILL quorate", "systemctl stop quorate"],
    [SSH, "systemctl start quorate"],
    [SSH, "systemctl kill --kill-who main --signal STOP quorate"],
    [
      SSH,
      "systemctl is-active --quiet quorate",
      "systemctl kill --kill-who main --signal CONT quorate",
    ],
  ],
};

test.for(Object.entries(EXPECTED))(
  "the example nemesis file for %s injects and undoes each fault",
  async ([name, expected]) => {
    const { control, commandLog } = await loadExample(name);
    const [node = ""] = control.nodes;
    for (const fault of control.faults) {
      await control.inject(fault, node);
      await control.healAll();
    }
    expect(commandLog()).toEqual(expected.flat());
    // Partitioning the node again must succeed, and so must undoing faults that are not active.
    await control.inject("partition", node);
    await control.reset();
  },
);

test.for([
  ["kill", "kill"],
  ["kill", "stop"],
  ["pause", "kill"],
] as const)(
  "with the example nemesis file for ssh, injecting a %s fails if `systemctl %s` fails",
  async ([fault, verb]) => {
    const systemctl = `${LOG}; if [ "$1" = ${verb} ]; then echo "Access denied" >&2; exit 1; fi`;
    const { control, commandLog } = await loadExample("ssh", { systemctl });
    await expect(control.inject(fault, "kv1.example.com")).rejects.toThrow("Access denied");
    // If the kill fails, a graceful stop must not run and be mistaken for a crash.
    expect(commandLog().includes("systemctl stop quorate")).toBe(verb === "stop");
  },
);

test("every node in the example nemesis file for Compose is a service in docker-compose.yml", async () => {
  const compose = readFileSync(join(PROJECT, "docker-compose.yml"), "utf8");
  const { control } = await loadExample("docker-compose");
  for (const node of control.nodes) expect(compose).toContain(`\n  ${node}:\n    <<: *node\n`);
});
