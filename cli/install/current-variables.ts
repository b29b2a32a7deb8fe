/** Keeps a host with old variables from joining. It would accept a token that was revoked in the hosts' files, or delete proofs too early. */
import { setTimeout as sleep } from "node:timers/promises";
import { sharedSettings } from "../../src/config/shared-settings.ts";
import { digestOfTokens } from "../../src/config/token-folder.ts";
import { isTokenOfHost } from "../../src/config/tokens.ts";
import type { Addressee } from "../server/ask-host.ts";
import { configurationIn } from "../tokens/secrets-file.ts";
import { type HostLink, PAUSE_MS } from "./cluster-link.ts";
import type { Texts } from "./host-files.ts";
import { NEW_TOKEN_MS } from "./session.ts";

/** Other settings that differ lose no data and show none, and `troika cluster` names them. */
const VITAL = [
  "RETENTION_MS",
  "INPUT_RETENTION",
  "OPERATION_TTL_MS",
  "EVENT_RETENTION",
  "FILE_HOLD_MS",
  "TENANTS",
];

/**
 * Returns what differs, or undefined as soon as one member has these variables.
 * @param tokens_digest what a member of 0.7.0 with these tokens reports
 */
export async function differenceFrom(
  link: HostLink,
  members: readonly Addressee[],
  variables: Texts,
  tokens_digest: string,
): Promise<string | undefined> {
  const configuration = configurationIn("the host's variables", variables);
  const digests = [
    digestOfTokens(configuration.tokens?.filter(({ name }) => !isTokenOfHost(name))),
    tokens_digest,
  ];
  const own = sharedSettings(configuration);
  let difference = "no member tells its tokens";
  async function agrees(at: Addressee): Promise<true> {
    const { settings = own, pending, ...report } = await link.observe(at, "overview");
    // A member that awaits a restart does not tell the value in its file.
    const name = VITAL.find((one) => settings[one] !== own[one] && !pending?.changed.includes(one));
    const has_tokens = digests.includes(report.shared_tokens_digest ?? report.tokens_digest ?? "");
    if (has_tokens && name === undefined) return true;
    difference = `the members have ${has_tokens ? `another ${name}` : "other tokens"}`;
    throw new Error(difference);
  }
  for (const until = performance.now() + NEW_TOKEN_MS; ; await sleep(PAUSE_MS)) {
    const isLast = performance.now() > until;
    if (await Promise.any(members.map(agrees)).catch(() => false)) return undefined;
    if (isLast) return difference;
  }
}
