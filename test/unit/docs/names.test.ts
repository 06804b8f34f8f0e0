import { existsSync, readdirSync, readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { expect, test } from "vitest";

const FOLDERS = ["src", "test", "bench", "scripts", "deploy", "docs", "examples"];

const files = [
  ...readdirSync("."),
  ...FOLDERS.flatMap((folder) =>
    readdirSync(folder, { recursive: true, encoding: "utf8" }).map((file) => join(folder, file)),
  ),
];
const pages = files.filter((file) => file.endsWith(".md"));

/** The page without its code blocks, which must not be searched for headings, links or paths. */
function prose(page: string): string {
  return readFileSync(page, "utf8").replace(/^```.*?^```$/gms, "");
}

/** The anchors that a Markdown renderer gives the headings of a page. */
function anchors(page: string): readonly string[] {
  return [...prose(page).matchAll(/^#+ (.*)$/gm)].map(([, heading = ""]) =>
    heading
      .toLowerCase()
      .replace(/[^\p{L}\d _-]/gu, "")
      .replaceAll(" ", "-"),
  );
}

test("links in the docs lead to existing pages and headings", () => {
  const broken = pages.flatMap((page) =>
    // Matches the target of a relative Markdown link, as a file and an optional anchor.
    [...prose(page).matchAll(/\]\((?!https?:)([^)#]*)#?([^)]*)\)/g)]
      .filter(([, file = "", anchor = ""]) => {
        const target = file === "" ? page : join(dirname(page), file);
        return !existsSync(target) || (anchor !== "" && !anchors(target).includes(anchor));
      })
      .map(([link]) => `${page}: ${link}`),
  );
  expect(broken).toEqual([]);
});

test("the docs mention only existing files and folders", () => {
  const topFolders = new Set([...FOLDERS, ...readdirSync("src")]);
  const isPath = (name: string) =>
    /\.(?:ts|mjs)$/.test(name) ||
    (name.includes("/") && topFolders.has(name.split("/", 1)[0] ?? ""));
  const currentPages = pages.filter((page) => page !== "CHANGELOG.md");
  const missing = currentPages.flatMap((page) =>
    [...prose(page).matchAll(/`([\w./-]+?)\/?`/g)]
      .map(([, name = ""]) => name)
      .filter((name) => isPath(name) && !files.some((file) => `/${file}`.endsWith(`/${name}`)))
      .map((name) => `${page}: ${name}`),
  );
  expect(missing).toEqual([]);
});

/** A path from the repository's root, possibly with wildcards. */
const ROOTED_PATH = new RegExp(
  String.raw`(?<![\w./$-])(?:${FOLDERS.join("|")})/[\w./*-]*[\w*](?![\w./*-]*[{$<])`,
  "g",
);
/** A source file, named by any suffix of its path. */
const SOURCE_FILE = /(?<![\w./*}-])\w[\w./*-]*\.tsx?\b/g;
const COMMENT = /^ *(?:\/\/|\/?\*).*| \/\/ .*/gm;

function pathsNamedIn(file: string): readonly string[] {
  const text = readFileSync(file, "utf8");
  if (!/\.(?:tsx?|mjs)$/.test(file)) return text.match(ROOTED_PATH) ?? [];
  const comments = text.match(COMMENT)?.join("\n") ?? "";
  return [ROOTED_PATH, SOURCE_FILE].flatMap((pattern) => comments.match(pattern) ?? []);
}

test("paths and wildcards in comments, configuration files and pages match an existing file", () => {
  const listing = files.map((file) => `/${file}`).join("\n");
  const exists = (path: string): boolean => {
    const pattern = path
      .replaceAll(".", String.raw`\.`)
      .replace(/\*\*\/?|\*/g, (stars) => (stars === "*" ? "[^/\n]*" : ".*"));
    return new RegExp(`/${pattern}$`, "m").test(listing);
  };
  const missing = [...files, ".ci/run"]
    .filter((file) =>
      /\.(?:tsx?|mjs|md|ya?ml|conf|cfg|sh|py)$|^(?:Dockerfile|kv|\.ci\/run)$/.test(file),
    )
    // These describe earlier releases.
    .filter((file) => file !== "CHANGELOG.md" && !file.startsWith("test/released/"))
    .flatMap((file) =>
      pathsNamedIn(file)
        .filter((path) => !exists(path))
        .map((path) => `${file}: ${path}`),
    );
  expect(missing).toEqual([]);
});
