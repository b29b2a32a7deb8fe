/**
 * Tracks what the user is allowed to change, based on the token's role and whether the cluster is accepting
 * writes.
 */
import { computed, effect } from "@preact/signals";
import { availabilityOf, leaderOf, rejectsWrites } from "../../api/availability.ts";
import type { Session } from "../../api/cluster.ts";
import { isLive, overview } from "./overview.ts";
import { client, noteError, session } from "./session.ts";

export type Role = NonNullable<Session["role"]>;

export function mayAct(needed: Role): boolean {
  if (session.value === undefined) return false;
  const { role } = session.value;
  return role === undefined || role === needed || role === "operator";
}

/** The reason why writes are currently unavailable, or undefined if they are available. */
export const writesRefused = computed(() => {
  const seen = overview.value;
  if (seen === undefined) return undefined;
  return !rejectsWrites(availabilityOf(seen)) && (seen.asleep || leaderOf(seen) !== undefined)
    ? undefined
    : "Changes aren't possible until the cluster has a leader";
});

/** Fetches the session, and tries again after each refresh until that succeeds. No action is offered before. */
export function startLoadingSession(): void {
  let isLoading = false;
  effect(() => {
    if (!isLive.value || overview.value === undefined || session.peek() !== undefined || isLoading) return;
    const asked = client.peek();
    isLoading = true;
    void asked
      .session()
      .then((response) => {
        if (client.peek() === asked) session.value = response;
      }, noteError)
      .finally(() => {
        isLoading = false;
      });
  });
}
