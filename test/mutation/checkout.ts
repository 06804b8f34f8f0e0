import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import * as fs from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import process from "node:process";
import { mutate, type Mutant } from "./generate.ts";

const CONFIG = "test/mutation/vitest.config.ts";
/** The CPU-time limit applies to each process. `times` prints the CPU time of the children last. */
const LIMITED = 'ulimit -c 0; ulimit -t "$1"; shift; "$@"; status=$?; times; exit $status';
const OUTPUT_CHARS_MAX = 1_000_000;

export interface TestRun {
  readonly passed: boolean;
  readonly cpuSeconds: number;
  readonly output: string;
}

/** A temporary copy of one commit. Mutants are written there, never to the working tree. */
export class Checkout {
  readonly #root = fs.mkdtempSync(join(tmpdir(), "kv-mutation-"));
  readonly #signal: AbortSignal;

  /** @param signal stops the tests that are running. */
  constructor(signal: AbortSignal) {
    this.#signal = signal;
  }

  extract(commit: string): void {
    const archive = join(this.#root, "commit.tar");
    execFileSync("git", ["archive", "--output", archive, commit]);
    execFileSync("tar", ["-xf", archive, "-C", this.#root]);
    fs.symlinkSync(resolve("node_modules"), join(this.#root, "node_modules"));
    // The commit may be older than this tool.
    fs.cpSync(CONFIG, join(this.#root, CONFIG));
  }

  /** The files under `folder` that start with one of the prefixes, in the order of the prefixes. */
  files(folder: string, prefixes: readonly string[], suffix: string): string[] {
    const all = fs.readdirSync(join(this.#root, folder), { recursive: true, encoding: "utf8" });
    // One prefix may match nothing, because an older commit lacks the newer files.
    const found = prefixes.flatMap((prefix) =>
      all.filter((file) => file.startsWith(prefix) && file.endsWith(suffix)).toSorted(),
    );
    if (found.length === 0)
      throw new Error(`no file in ${folder} starts with ${prefixes.join(" or ")}`);
    return found.map((file) => `${folder}/${file}`);
  }

  read(file: string): string {
    return fs.readFileSync(join(this.#root, file), "utf8");
  }

  async test(files: readonly string[], cpuSecondsMax: number): Promise<TestRun> {
    this.#signal.throwIfAborted();
    const vitest = ["node_modules/vitest/vitest.mjs", "run", "--root", ".", "--config", CONFIG];
    const args = ["-c", LIMITED, "sh", String(cpuSecondsMax), process.execPath, ...vitest];
    const child = spawn("sh", args, {
      cwd: this.#root,
      env: { ...process.env, NO_COLOR: "1", MUTATION_TESTS: files.join("\n") },
      stdio: ["ignore", "pipe", "pipe"],
      // Its own process group, so that one signal also stops vitest's worker.
      detached: true,
    });
    const stop = (): void => {
      if (child.pid !== undefined) process.kill(-child.pid, "SIGKILL");
    };
    this.#signal.addEventListener("abort", stop);
    let output = "";
    for (const stream of [child.stdout, child.stderr]) {
      stream.on("data", (data: Buffer) => {
        output = `${output}${data.toString()}`.slice(-OUTPUT_CHARS_MAX);
      });
    }
    await once(child, "close");
    this.#signal.removeEventListener("abort", stop);
    this.#signal.throwIfAborted();
    const times = [...output.matchAll(/(\d+)m([\d.]+)s/g)].slice(-2);
    const cpuSeconds = times.reduce((sum, [, m, s]) => sum + Number(m) * 60 + Number(s), 0);
    return { passed: child.exitCode === 0, cpuSeconds, output };
  }

  /** `reached` says whether the mutated expression ran, which proves that it was applied. */
  async testMutant(
    mutant: Mutant,
    files: readonly string[],
    cpuSecondsMax: number,
  ): Promise<TestRun & { readonly reached: boolean }> {
    const [path, marker] = [join(this.#root, mutant.file), join(this.#root, "reached")];
    const source = this.read(mutant.file);
    fs.rmSync(marker, { force: true });
    fs.writeFileSync(path, mutate(source, mutant, marker));
    try {
      return { ...(await this.test(files, cpuSecondsMax)), reached: fs.existsSync(marker) };
    } finally {
      fs.writeFileSync(path, source);
    }
  }

  remove(): void {
    fs.rmSync(this.#root, { recursive: true, force: true });
  }
}
