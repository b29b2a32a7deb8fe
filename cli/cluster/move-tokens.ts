/**
 * `token --move`: moves the entries of a secrets file into the cluster. Their secrets, names and tasks stay
 * the same.
 */
import { Problem } from "../../process/problem.ts";
import { ignoring } from "../../src/client/errors.ts";
import type { Client } from "../../src/client/index.ts";
import { isInstallerToken } from "../../src/config/installer-tokens.ts";
import { roleOf, type TokenEntry } from "../../src/config/tokens.ts";
import type { TargetFlags } from "../connection/flags.ts";
import { asOwnerOf } from "../system/ownership.ts";
import { print, printJson } from "../terminal/output.ts";
import { isHostFile, outlasts, stepsFor } from "../tokens/file-tokens.ts";
import { readTokens, withTokensLocked, writeTokens } from "../tokens/secrets-file.ts";
import { connect, type Listed, orAdvice, survey } from "./tokens.ts";

const namesOf = (entries: readonly TokenEntry[]): readonly string[] => [
  ...new Set(entries.map(({ name }) => name)),
];

/**
 * Checks that the cluster still lists this token. An outdated copy of the file must not revive one that was
 * removed from `TROIKA_TOKENS`.
 */
function isListed(entry: TokenEntry, listed: Listed): boolean {
  return listed.some(
    ({ name, role, circuits, expires }) =>
      name === entry.name &&
      role === roleOf(entry) &&
      String(circuits) === String(entry.circuits) &&
      (expires === undefined) === (entry.expires === undefined),
  );
}

/**
 * Returns the names of tokens that exist on only some hosts. A moved secret works on every host, so moving
 * one of these could revive a leaked secret.
 */
async function namesOnSomeHosts(client: Client, listed: Listed): Promise<ReadonlySet<string>> {
  if (listed.every(({ hosts }) => hosts === undefined)) return new Set();
  const { members } = await orAdvice("Nothing was moved", client.cluster.get());
  const partial = listed.filter(
    ({ hosts }) => hosts && members.some(({ node_id }) => !hosts.includes(node_id)),
  );
  return new Set(partial.map(({ name }) => name));
}

async function move(file: string, target: TargetFlags): Promise<void> {
  const client = connect(target);
  const all = await asOwnerOf(file, () => readTokens(file));
  const entries = all.filter((entry) => outlasts(entry, Date.now()));
  const { items, unchecked } = await survey(client, "Nothing was moved");
  const first = entries.find(
    (entry) =>
      entry.role === "operator" &&
      entry.expires === undefined &&
      items.some(({ name, source }) => name === entry.name && source === "variable"),
  );
  if (first === undefined)
    throw new Problem(
      `Nothing was moved, because ${file} contains none of the operator tokens in this cluster's TROIKA_TOKENS. Specify the file that the cluster currently uses.`,
    );
  const kept = entries.filter(({ name }) => name === first.name || isInstallerToken(name));
  const partial =
    unchecked.length > 0
      ? new Set(items.filter(({ source }) => source === "variable").map(({ name }) => name))
      : await namesOnSomeHosts(client, items);
  const uneven = entries.filter((one) => !kept.includes(one) && partial.has(one.name));
  const [moved, rejected]: [TokenEntry[], TokenEntry[]] = [[], []];
  for (const entry of entries.filter((one) => !kept.includes(one) && !uneven.includes(one))) {
    const { name, sha256, circuits, expires } = entry;
    const change = {
      ...{ sha256, role: roleOf(entry), moved: true as const },
      ...(circuits && { circuits: [...circuits] }),
      ...(expires && { expires }),
    };
    const stopped = `The move stopped at ${name}. Rerun the command to continue`;
    const response =
      isListed(entry, items) &&
      (await orAdvice(stopped, client.tokens.put(name, change).catch(ignoring("token-conflict"))));
    (response ? moved : rejected).push(entry);
  }
  if (moved.length > 0)
    await asOwnerOf(file, () =>
      writeTokens(
        file,
        entries.filter((entry) => !moved.includes(entry)),
      ),
    );
  if (target.json)
    printJson({
      moved: namesOf(moved),
      kept: namesOf(kept),
      refused: namesOf([...rejected, ...uneven]),
      file,
    });
  else {
    print(`Moved into the cluster: ${namesOf(moved).join(", ") || "none"}.`);
    print(`Kept in ${file}, to work without a quorum: ${namesOf(kept).join(", ")}.`);
  }
  if (moved.length > 0)
    console.error(
      `Take a backup now, because earlier ones don't include these tokens. ${
        isHostFile(file)
          ? "If there are other hosts, run the same command on each. Don't copy this file to them, because it doesn't contain their own tokens."
          : `Then deploy the updated file.\n${stepsFor(file)}`
      }`,
    );
  const failures = [
    rejected.length > 0 &&
      `These tokens were not moved, because the cluster has revoked or replaced them, or never had them: ${namesOf(rejected).join(", ")}. Remove them from ${file} with --revoke and --file.`,
    uneven.length > 0 &&
      `These tokens were not moved, because their secrets were found on only some hosts, and would then work on all: ${namesOf(uneven).join(", ")}. Check \`troika token --list\`. If a host is down or outdated, rerun this command later. Otherwise, replace each token with --rotate --overlap 0.`,
  ].filter((text) => text !== false);
  if (failures.length > 0) throw new Problem(failures.join("\n"));
}

export function moveTokens(file: string, target: TargetFlags): Promise<void> {
  return withTokensLocked(file, () => move(file, target));
}
