/**
 * Tracks what the user is allowed to change, based on the token's role and whether the cluster is accepting
 * writes.
 */
import { computed, effect, signal } from "@preact/signals";
import { availabilityOf, leaderOf, rejectsWrites } from "../../api/availability.ts";
import type { Session } from "../../api/cluster.ts";
import type { Client } from "../../client/index.ts";
import { isLive, overview } from "./overview.ts";
import { client, noteError } from "./session.ts";

export type Role = NonNullable<Session["role"]>;

/** The token's role and whether fault injection is enabled. Undefined until the server responds. */
export const session = signal<Pick<Session, "role" | "faults"> | undefined>(undefined);

export function mayAct(needed: Role): boolean {
  const { role } = session.value ?? {};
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

/**
 * Fetches the session once per token. If that fails, we leave it to the server to reject actions that aren't
 * allowed.
 */
export function startLoadingSession(): void {
  const reachable = computed(() => isLive.value && overview.value !== undefined);
  let last: Client | undefined;
  effect(() => {
    const asked = client.value;
    if (!reachable.value || asked === last) return;
    last = asked;
    asked.session({ retry_for_ms: 0 }).then(
      (response) => {
        if (client.peek() === asked) session.value = response;
      },
      (error: unknown) => {
        noteError(error);
        session.value ??= { faults: false };
      },
    );
  });
}
