/** Collects license notices from the installed packages, for the bundled Worker and the release archive. */
import { existsSync, globSync, readdirSync, readFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { EMBEDDED } from "./embedded-libraries.ts";

const ROOT = join(import.meta.dirname, "..");

/** Copyright notices that are missing from the packages themselves. */
const CREDITS: Readonly<Record<string, string>> = {
  workerd: "Copyright (c) 2017-2026 Cloudflare, Inc. Its source is at https://github.com/cloudflare/workerd.",
  "@aztec/bb.js":
    "The program bb is Barretenberg, Copyright 2023-2026 Aztec Foundation, under the Apache License 2.0, whose text is in workerd's notice.",
  "mcl-wasm": "Contains mcl. Copyright (c) 2015 MITSUNARI Shigeo. All rights reserved.",
  "@ethproofs/sp1-hypercube-wasm-verifier":
    "Contains SP1, Copyright (c) 2023-2025 Succinct Labs, and Plonky3, Copyright (c) 2025 The Plonky3 Authors. Changed for Troika: the memory of sp1.wasm has a maximum.",
};

/**
 * Some packages declare a license but omit its text, which we are required to include. We copy the standard
 * text from these files, skipping their own copyright lines.
 */
const TERMS: Readonly<Record<string, { readonly file: string; readonly from: RegExp }>> = {
  MIT: { file: "LICENSE", from: /Permission is hereby granted.*/s },
  "Apache-2.0": {
    file: "node_modules/typescript/LICENSE",
    from: /Apache License.*END OF TERMS AND CONDITIONS/s,
  },
  "GPL-3.0": { file: "node_modules/snarkjs/COPYING", from: /GNU GENERAL PUBLIC LICENSE.*/s },
  ISC: { file: "node_modules/picocolors/LICENSE", from: /Permission to use.*/s },
  "BSD-3-Clause": { file: "node_modules/lit/LICENSE", from: /Redistribution and use.*/s },
};

const read = (path: string): string => readFileSync(resolve(ROOT, path), "utf8");

function termsOf(name: string, license: string): string {
  // If there is a choice, such as "(MIT OR Apache-2.0)", use the first license.
  const source = TERMS[license.replace(/^\(| OR .*/g, "")];
  const terms = source?.from.exec(read(source.file))?.[0];
  if (terms === undefined)
    throw new Error(`${name} has no licence file: add a text of ${license} to TERMS in scripts/notices.ts`);
  return terms;
}

/** Returns the paragraphs of the notice for the package in `directory`. */
export function packageNotices(directory: string): readonly string[] {
  const {
    name,
    version,
    license,
    author = "",
    homepage = "",
  } = JSON.parse(read(join(directory, "package.json")));
  const files = readdirSync(resolve(ROOT, directory))
    .filter((file) => /^(licen[cs]e|notice|copy(right|ing))/i.test(file))
    .sort();
  return [
    `==== ${name} ${version} (${license}) ${author.name ?? author} ${homepage}`,
    ...(CREDITS[name] ? [CREDITS[name]] : []),
    ...(files.length === 0 ? [termsOf(name, license)] : files.map((file) => read(join(directory, file)))),
    ...(EMBEDDED[name] ?? []).flatMap(({ license, notices, terms = termsOf(name, license) }) => [
      `---- Libraries in ${name} (${license})`,
      notices.join("\n"),
      terms,
    ]),
  ];
}

/** Returns the license notices of the packages that `src` imports, and of their dependencies. */
export function workerNotices(): string {
  const sources = globSync("src/**/*.{ts,tsx}", { cwd: ROOT }).map(read).join("");
  const manifest = JSON.parse(read("package.json"));
  const dependencies = Object.keys({ ...manifest.dependencies, ...manifest.devDependencies });
  const names = new Set(
    dependencies.filter((name) => sources.includes(`from "${name}"`) || sources.includes(`"${name}/`)),
  );
  // bb.js needs a custom notice. The Worker includes only its WebAssembly, whose C++ source is licensed
  // differently from the package's JavaScript.
  const texts = [
    `==== bb.wasm: Barretenberg, from @aztec/bb.js ${manifest.devDependencies["@aztec/bb.js"]} (Apache-2.0)`,
    "Copyright 2023-2026 Aztec Foundation",
    "Changed for Troika: the module also exports its stack pointer.",
    termsOf("@aztec/bb.js", "Apache-2.0"),
  ];
  for (const name of names) {
    const directory = join("node_modules", name);
    if (!existsSync(join(ROOT, directory))) continue;
    const { dependencies: own = {} } = JSON.parse(read(join(directory, "package.json")));
    for (const next of Object.keys(own)) names.add(next);
    texts.push(...packageNotices(directory));
  }
  return `${texts.join("\n\n")}\n`;
}
