/** The cluster's health summary, computed from the latest overview. */

import { computed, effect, signal } from "@preact/signals";
import { availabilityOf, rejectsWrites } from "../../api/availability.ts";
import { type OwnBlockers, verdictOf } from "../model/verdict.ts";
import { route } from "../routes.ts";
import { failure, overview, refreshedAt } from "./overview.ts";
import { permissions } from "./permission.ts";

const leaderlessSince = signal<number | undefined>(undefined);

effect(() => {
  const leads = overview.value !== undefined && !rejectsWrites(availabilityOf(overview.value));
  leaderlessSince.value = leads ? undefined : (leaderlessSince.peek() ?? refreshedAt.value);
});

/** What blocks the tasks of a token that sees only some. They are read only while the overview is open. */
export const ownBlockers = signal<OwnBlockers>("loading");

export const verdict = computed(() => {
  const at = refreshedAt.value;
  const seen =
    overview.value === undefined || at === undefined ? undefined : { overview: overview.value, at };
  const leaderlessMs = (at ?? 0) - (leaderlessSince.value ?? at ?? 0);
  const read = route.value.view === "overview" ? ownBlockers.value : [];
  const own = permissions.value.seesAll ? undefined : read;
  return verdictOf(seen, { failure: failure.value, leaderless_ms: leaderlessMs, own });
});
