/** Keeps an import from exposing or deleting data that the old cluster's settings protected. */
import { Problem } from "../../process/problem.ts";
import { RETRY_FOR_MS } from "../../src/client/channel.ts";
import type { Client } from "../../src/client/index.ts";
import { DATA_SETTINGS, type DataSettings, remedies, UNSET } from "../../src/config/data-settings.ts";

const list = (items: readonly string[]): string => new Intl.ListFormat("en-GB").format(items);

/** Reads the settings that the cluster is running with. */
export async function dataSettingsOf(client: Client): Promise<DataSettings> {
  const metrics = await client.metrics(undefined, { retry_for_ms: RETRY_FOR_MS });
  const entries = DATA_SETTINGS.map((name) => {
    const value = new RegExp(`^troika_setting\\{.*name="${name}",value="(\\w+)"`, "m").exec(metrics)?.[1];
    if (value === undefined) throw new Problem(`The cluster's /metrics doesn't report ${name}.`);
    return [name, value];
  });
  return Object.fromEntries(entries);
}

/**
 * Throws a {@link Problem} if the `current` settings share more or keep less than the `saved` ones.
 * @param where Says where to change them.
 */
export function requireProtection(saved: DataSettings, current: DataSettings, where: string): void {
  const changes = remedies(saved, current);
  if (changes.length > 0)
    throw new Problem(
      `Nothing was imported, because the new cluster would expose or delete data that the old one protected. ${where}, ${list(changes)}, and then rerun the command. You can change these settings again after the import.`,
    );
}

/** Says what the cluster will do with data whose own settings are unknown. */
export function uncomparedSettings(current: DataSettings): Problem {
  const { TENANTS, RETENTION_MS, EVENT_RETENTION } = current;
  const effects = [
    `delete tasks that finished more than ${Number((Number(RETENTION_MS) / 86_400_000).toPrecision(4))} days ago (RETENTION_MS)`,
    ...(EVENT_RETENTION === UNSET ? [] : [`keep only ${EVENT_RETENTION} events (EVENT_RETENTION)`]),
    ...(TENANTS === "separate" ? [] : ["let tokens read each other's records (TENANTS)"]),
  ];
  return new Problem(
    `Nothing was imported, because this export doesn't record the old cluster's settings. This cluster would ${list(effects)}. Give it the old cluster's ${list(DATA_SETTINGS)}, and then rerun the command with --accept-settings.`,
  );
}
