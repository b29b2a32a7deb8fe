/**
 * Extracts the public names of the Python, Rust and Go clients from their source code. The patterns rely on
 * standard formatting.
 */
import { globSync, readFileSync } from "node:fs";
import { join } from "node:path";

interface Syntax {
  readonly files: string;
  /** Matches an unindented line that declares a public name or opens a block of its members. */
  readonly top: RegExp;
  /** Matches a public member, indented one level under a `top` line. */
  readonly member: RegExp;
}

const LANGUAGES: Readonly<Record<string, Syntax>> = {
  Python: {
    files: "python/troika/*.py",
    // The members of `BaseClient` count as those of `Client`.
    top: /^(?:class|def) (?:Base)?(\w+)/,
    member: /^ {4}(?:(?:async )?def ([a-z]\w*)|([a-z]\w*): )/,
  },
  Rust: {
    files: "rust/src/**/*.rs",
    top: /^(?:pub (?:struct|enum|fn)|impl(?:<\w+>)?) (\w+)(?!\w* for )/,
    member: /^ {4}(?:pub (?:async )?(?:fn )?(\w+)|([A-Z]\w+)\(.*\),$)/,
  },
  Go: {
    files: "go/troika.go",
    top: /^(?:type|func|const) ([A-Z]\w*)|^func \(\w+ \*?([A-Z]\w*)\S*\) ([A-Z]\w*)|^(var) \(/,
    member: /^\t([A-Z]\w*) /,
  },
};

function namesIn(text: string, { top, member }: Syntax): string[] {
  let owner: string | undefined;
  const parts = (pattern: RegExp, line: string) => pattern.exec(line)?.slice(1).filter(Boolean).join(".");
  return text.split("\n").flatMap((line) => {
    if (/^\w/.test(line)) owner = parts(top, line);
    const name = parts(member, line);
    return owner === undefined ? [] : [name === undefined ? owner : `${owner}.${name}`];
  });
}

/**
 * Returns each client's public names, omitting clients that don't exist, as in early releases.
 *
 * @param root The root directory of a checkout.
 */
export function clientNamesOf(root: string): Record<string, string[]> {
  const read = (pattern: string) =>
    globSync(`clients/${pattern}`, { cwd: root }).map((file) => readFileSync(join(root, file), "utf8"));
  const exported: Record<string, readonly string[]> = {
    Python: read("python/troika/__init__.py").flatMap(
      (text) => text.match(/(?<=^ {4}"|^from .* as )\w+/gm) ?? [],
    ),
    Rust: read("rust/src/**/*.rs").flatMap((text) => text.match(/(?<=^pub (?:struct|enum|fn) )\w+/gm) ?? []),
  };
  const lists = Object.entries(LANGUAGES).map(([language, syntax]) => [
    `names of the client for ${language}`,
    read(syntax.files)
      .flatMap((text) => namesIn(text, syntax))
      .filter((name) => exported[language]?.includes(name.split(".")[0] ?? "") ?? name !== "var"),
  ]);
  return Object.fromEntries(lists.filter(([, names]) => names?.length !== 0));
}
