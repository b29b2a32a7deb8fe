/** The cluster's health summary, computed from the latest overview. */
import { computed, effect, signal } from "@preact/signals";
import { availabilityOf, rejectsWrites } from "../../api/availability.ts";
import { verdictOf } from "../model/verdict.ts";
import { failure, overview, refreshedAt } from "./overview.ts";

const leaderlessSince = signal<number | undefined>(undefined);

effect(() => {
  const leads = overview.value !== undefined && !rejectsWrites(availabilityOf(overview.value));
  leaderlessSince.value = leads ? undefined : (leaderlessSince.peek() ?? refreshedAt.value);
});

export const verdict = computed(() => {
  const at = refreshedAt.value;
  const seen =
    overview.value === undefined || at === undefined ? undefined : { overview: overview.value, at };
  const leaderlessMs = (at ?? 0) - (leaderlessSince.value ?? at ?? 0);
  return verdictOf(seen, { failure: failure.value, leaderless_ms: leaderlessMs });
});
