/** Checks that the docs and Troika's messages refer only to files, directories and headings that exist. */
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { matchesGlob, posix } from "node:path";
import { describe, expect, test } from "vitest";
import manifest from "../../package.json" with { type: "json" };

const ROOT = new URL("../../", import.meta.url);

const pages = [
  ...readdirSync(ROOT),
  ...readdirSync(new URL("docs", ROOT), { recursive: true }).map((name) => `docs/${name}`),
  ...["clients", "examples"].flatMap((directory) =>
    readdirSync(new URL(directory, ROOT)).map((name) => `${directory}/${name}/README.md`),
  ),
  ...[
    "bench",
    "deploy/garage",
    "prover",
    "src/state-machine",
    "test",
    "test/conformance",
    "test/raft",
    "worker-sim/circuits",
  ].map((directory) => `${directory}/README.md`),
].filter((path) => path.endsWith(".md") && existsSync(new URL(path, ROOT)));
const textOf = (path: string): string => readFileSync(new URL(path, ROOT), "utf8");

/**
 * Returns the anchors of a page's headings and of its `<a id>` elements. Code is skipped, because `#` starts
 * a comment there, and HTML isn't rendered.
 */
function anchorsOf(markdown: string): readonly string[] {
  const prose = markdown.replaceAll(/^```.*?^```$/gms, "");
  const headings = Array.from(prose.matchAll(/^#+ (.+)$/gm), ([, heading = ""]) =>
    heading
      .toLowerCase()
      .replaceAll(/[^\w\- ]/g, "")
      .replaceAll(" ", "-"),
  );
  const elements = prose.replaceAll(/`[^`\n]*`/g, "").matchAll(/<a id="([\w-]+)"><\/a>/g);
  return [...headings, ...Array.from(elements, ([, id = ""]) => id)];
}

function brokenLinks(page: string, markdown: string): readonly string[] {
  const links = Array.from(markdown.matchAll(/\]\(([^)\s]+)\)/g), ([, link = ""]) => link);
  return links.filter((link) => {
    if (/^https?:/.test(link)) return false;
    const { pathname, hash } = new URL(link, new URL(page, ROOT));
    const target = new URL(pathname, ROOT);
    if (!existsSync(target)) return true;
    return hash !== "" && !anchorsOf(readFileSync(target, "utf8")).includes(hash.slice(1));
  });
}

function missingPaths(markdown: string): readonly string[] {
  const paths = markdown.matchAll(/`((?:src|cli|prover|worker-sim|test|bench|docs)\/[\w./-]+)`/g);
  return Array.from(paths, ([, path = ""]) => path).filter((path) => !existsSync(new URL(path, ROOT)));
}

describe.each(pages)("%s", (page) => {
  test("has no broken links", () => {
    expect(brokenLinks(page, textOf(page))).toEqual([]);
  });

  test("refers only to files that exist", () => {
    expect(missingPaths(textOf(page))).toEqual([]);
  });
});

test("the npm package includes every page that its pages link to", () => {
  // npm always includes the README.
  const patterns = ["README.md", ...manifest.files.filter((pattern) => !pattern.startsWith("!"))];
  const isShipped = (page: string): boolean =>
    patterns.some((pattern) => matchesGlob(page, pattern) || page.startsWith(`${pattern}/`));
  const linked = pages
    .filter(isShipped)
    .flatMap((page) =>
      Array.from(textOf(page).matchAll(/\]\(([\w./-]+\.md)[#)]/g), ([, link = ""]) =>
        posix.join(posix.dirname(page), link),
      ),
    );
  expect(linked).toContain("test/README.md");
  expect(linked.filter((page) => !isShipped(page))).toEqual([]);
});

test("docs/design/architecture.md lists all calls to a replica", () => {
  const table = /^\| from → to .*?\n\n/ms.exec(textOf("docs/design/architecture.md"))?.[0] ?? "";
  const calls = ["src/protocol/rpc.ts", "src/replica/peers/calls.ts"].flatMap((file) =>
    Array.from(textOf(file).matchAll(/^ {2}readonly "(\/.+?)": \{/gm), ([, path = ""]) => path),
  );
  expect(calls.length).toBeGreaterThan(15);
  expect(calls.filter((path) => !table.includes(`\`${path}\``))).toEqual([]);
});

test("every alert links to an existing section", () => {
  const runbooks = Array.from(textOf("deploy/alerts.yml").matchAll(/runbook: "(\S+), (.+)"/g));
  expect(runbooks.length).toBeGreaterThanOrEqual(10);
  for (const [, page = "", chapter] of runbooks) expect(textOf(page), page).toContain(`# ${chapter}\n`);
});

/**
 * Returns the broken references in a text. It recognizes `docs/page.md`, `docs/page.md#anchor`, and
 * `docs/page.md, Heading` followed by a closing parenthesis or quote.
 */
function brokenReferences(text: string): readonly string[] {
  const references = text.matchAll(/\b(docs\/[\w/-]+\.md(?:#[\w-]+)?)(?:, ([A-Z][\w ]+)(?=[)"`]))?/g);
  const links = Array.from(references, ([, page, heading]) =>
    heading === undefined ? `[](${page})` : `[](${page}#${anchorsOf(`# ${heading}`)})`,
  );
  return brokenLinks("README.md", links.join(" "));
}

test.each(["src", "cli", "prover", "worker-sim", "process", "testing", "drop-in", "deploy", "scripts"])(
  "messages and comments in %s refer only to pages and headings that exist",
  (directory) => {
    const files = readdirSync(new URL(directory, ROOT), { recursive: true, encoding: "utf8" }).filter(
      (name) => /(\.(tsx?|js|ya?ml|env|service)|Dockerfile)$/.test(name) && !name.includes("node_modules"),
    );
    expect(files).not.toEqual([]);
    expect(files.flatMap((name) => brokenReferences(textOf(`${directory}/${name}`)))).toEqual([]);
  },
);

test("detects a message that refers to a missing page or heading", () => {
  const text =
    "see docs/none.md, docs/hosts.md#none (docs/hosts.md, No such part) (docs/hosts.md, Certificates)";
  expect(brokenReferences(text)).toEqual([
    "docs/none.md",
    "docs/hosts.md#none",
    "docs/hosts.md#no-such-part",
  ]);
});

test("the index lists every page", () => {
  const index = textOf("docs/README.md");
  const names = pages.filter((page) => page.startsWith("docs/")).map((page) => page.slice("docs/".length));
  expect(names.filter((name) => !index.includes(`](${name})`))).toEqual(["README.md"]);
});

test("recognizes HTML anchors, except in code", () => {
  const markdown = '# Title\n<a id="kept"></a> `<a id="inline"></a>`\n```\n<a id="block"></a>\n```\n';
  expect(anchorsOf(markdown)).toEqual(["title", "kept"]);
});

test("detects broken links and missing files", () => {
  const markdown = "[a](README.md) [b](nowhere.md) [c](README.md#nothing) `src/nowhere.ts` `src/worker.ts`";
  expect(brokenLinks("README.md", markdown)).toEqual(["nowhere.md", "README.md#nothing"]);
  expect(missingPaths(markdown)).toEqual(["src/nowhere.ts"]);
});
