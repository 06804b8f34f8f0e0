// Copies the version of package.json to the other files that state it. `npm version` runs this script.
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";
import { root } from "./root.mjs";

/** Each file, and the text around the version in it. A mention of an earlier release matches none, and stays. */
const PLACES = [
  ["src/core/releases/build.ts", 'VERSION = "%"'],
  ["deploy/helm/quorate/Chart.yaml", "\nversion: %\n", "\nappVersion: %\n"],
  // `npm run manifests` would make the same change, but needs helm.
  ["deploy/kubernetes/quorate.yaml", '"quorate:%"'],
  ["deploy/kubernetes/coordinators.yaml", '"quorate:%"'],
  ["docker-compose.yml", "image: quorate:%\n"],
  ["deploy/compose/logs.yml", "image: quorate-log-shipper:%\n"],
  ["docs/operate/kubernetes.md", "REGISTRY/quorate:%"],
  ["docs/operate/install.md", "ready  %   "],
  ["docs/operate/monitoring.md", "ready        %   "],
  ["docs/operate/upgrade.md", "quorate:% member", "      %   -", "Release % is final"],
  ["docs/build/property-tests.md", "quorate-%.tgz"],
  ["docs/reference/client.md", "quorate-%.tgz", "quorate-client-%.tgz"],
];
const ANY_VERSION = String.raw`\d+\.\d+\.\d+(?:-[\w.-]+)?`;

const { version } = JSON.parse(read("package.json"));
// Every file is checked before the first is written.
const updates = PLACES.map(([file, ...templates]) => [file, updated(file, templates)]);
for (const [file, text] of updates) {
  if (text === read(file)) continue;
  writeFileSync(join(root, file), text);
  console.log(`wrote ${file}`);
}

function read(file) {
  return readFileSync(join(root, file), "utf8");
}

function updated(file, templates) {
  let text = read(file);
  for (const template of templates) {
    const pattern = new RegExp(template.replaceAll(".", "[.]").replace("%", ANY_VERSION), "g");
    if (text.match(pattern) === null) {
      console.error(
        `${file} no longer contains \`${template.trim().replace("%", "VERSION")}\`: ` +
          "correct it or the list in scripts/write-version.mjs, then run `npm run version`",
      );
      process.exit(1);
    }
    text = text.replaceAll(pattern, template.replace("%", version));
  }
  return text;
}
