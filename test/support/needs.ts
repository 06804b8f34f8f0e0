import { spawnSync } from "node:child_process";
import { accessSync, existsSync } from "node:fs";
import { networkInterfaces } from "node:os";
import process from "node:process";
import { PROJECT } from "./project.ts";

/** Debian keeps administration tools in directories that only root's PATH includes. */
const SBIN_PATH = ":/usr/local/sbin:/usr/sbin:/sbin";

/** The programs whose Debian package has another name. */
const PACKAGES: Readonly<Record<string, string>> = {
  amtool: "prometheus-alertmanager",
  dnsmasq: "dnsmasq-base",
  etcd: "etcd-server",
  ip: "iproute2",
  "mkfs.ext4": "e2fsprogs",
  "mkfs.xfs": "xfsprogs",
  nft: "nftables",
  nsenter: "util-linux",
  prlimit: "util-linux",
  promtool: "prometheus",
  script: "bsdutils",
  setpriv: "util-linux",
  ss: "iproute2",
  "systemd-analyze": "systemd",
  umount: "mount",
  unshare: "util-linux",
  xfs_io: "xfsprogs",
};

/**
 * Checks that a program that a test runs is installed. If it is missing, the test fails in CI
 * (CI=true); elsewhere the suite is skipped under a name that says what is missing.
 *
 * Usage: `describe.skipIf(!needs("nginx"))(…)`.
 */
export function needs(program: string): boolean {
  if (process.env["PATH"]?.endsWith(SBIN_PATH) !== true) {
    process.env["PATH"] = (process.env["PATH"] ?? "") + SBIN_PATH;
  }
  const found = spawnSync("sh", ["-c", `command -v ${program}`]).status === 0;
  if (!found)
    return reportMissing(
      `'${program}' on PATH (Debian: apt-get install ${PACKAGES[program] ?? program})`,
    );
  if (program === "openssl" && !canSignInOneStep()) {
    return reportMissing("OpenSSL 3 as 'openssl' on PATH (macOS: brew install openssl)");
  }
  return true;
}

/** The tests issue certificates with `req -CA`, which OpenSSL 1 and the LibreSSL of macOS lack. */
function canSignInOneStep(): boolean {
  const { stdout, stderr } = spawnSync("openssl", ["req", "-help"], { encoding: "utf8" });
  return (stdout + stderr).includes("-CAkey");
}

/** Like `needs`, for a file that Linux has and macOS lacks. Only on Linux does its absence fail CI. */
export function needsLinuxFile(path: "/dev/full" | "/proc/self/fd"): boolean {
  const what = `${path}, which Linux has`;
  if (process.platform !== "linux") return needsFeature(what, () => accessSync(path));
  return existsSync(path) || reportMissing(what);
}

/**
 * Checks for the commit from which a test builds a previous release. Shallow clones and downloaded
 * archives lack it. CI may use such a clone too, so the suite is skipped everywhere, under a name
 * that says how to fix it.
 */
export function needsCommit(commit: string): boolean {
  if (!needs("git")) return false;
  const found = spawnSync("git", ["cat-file", "-e", `${commit}^{commit}`], { cwd: PROJECT });
  if (found.status === 0) return true;
  const advice =
    "in a shallow clone: git fetch --unshallow; in a downloaded archive: clone the repository";
  console.warn(`SKIPPED: this suite needs commit ${commit} (${advice})`);
  return false;
}

function reportMissing(what: string): false {
  const message = `this suite needs ${what}`;
  if (process.env["CI"] === "true") throw new Error(message);
  console.warn(`SKIPPED: ${message}`);
  return false;
}

/**
 * Checks for a privilege or kernel feature, which no package can provide. CI may lack it too, so
 * the suite is skipped everywhere, under a name that says what is missing.
 */
export function needsFeature(feature: string, probe: () => void): boolean {
  try {
    probe();
    return true;
  } catch (error) {
    console.warn(`SKIPPED: this suite needs ${feature}: ${String(error)}`);
    return false;
  }
}

/** Containers often have no IPv6, not even on loopback. */
export function needsIpv6(): boolean {
  return needsFeature("the address ::1", () => {
    const addresses = Object.values(networkInterfaces()).flat();
    if (!addresses.some((one) => one?.address === "::1")) throw new Error("no interface has it");
  });
}
