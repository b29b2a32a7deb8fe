/** Sends a new task. */

import { useSignal } from "@preact/signals";
import { useEffect, useRef } from "preact/hooks";
import { isSelfHosted } from "../../api/availability.ts";
import type { FieldError } from "../../api/problem.ts";
import type { ClientError } from "../../client/index.ts";
import { writeExactJson } from "../../util/exact-numbers.ts";
import { dayAndClock, duration, sentences } from "../model/format.ts";
import type { JsonObject } from "../model/schema.ts";
import { href, navigate } from "../routes.ts";
import { notify, warn } from "./actions.ts";
import { overview, refresh } from "./overview.ts";
import { client, noteError } from "./session.ts";

/**
 * Reuses the idempotency key until the body changes, so that resubmitting after a failure can't create a
 * duplicate task.
 */
function useIdempotencyKey(): (body: string) => string {
  const last = useRef({ body: "", key: "" });
  return (body) => {
    if (last.current.body !== body) last.current = { body, key: crypto.randomUUID() };
    return last.current.key;
  };
}

/** Describes the earlier task that has the same input as the new one. */
async function describeEarlier(taskId: string, givenName: unknown): Promise<string> {
  const { status, completed_at, name } = await client.peek().tasks.get(taskId);
  const state =
    status === "completed" && completed_at !== undefined
      ? `Already proved on ${dayAndClock(Date.parse(completed_at))}`
      : "Already submitted, but not proved yet";
  if (givenName === undefined || givenName === name) return state;
  return `${state}. The new name was ignored, because a duplicate keeps its first one.`;
}

export function useSubmitting(circuit: string) {
  const busy = useSignal(false);
  const failure = useSignal<ClientError | undefined>(undefined);
  const errors = useSignal<readonly FieldError[]>([]);
  const isOpen = useRef(true);
  const keyOf = useIdempotencyKey();
  useEffect(
    () => () => {
      isOpen.current = false;
    },
    [],
  );
  /** Submits the task and navigates to its page, unless the user has already left the form. */
  const send = async (body: JsonObject): Promise<void> => {
    if (busy.peek()) return;
    busy.value = true;
    failure.value = undefined;
    errors.value = [];
    try {
      const idempotencyKey = keyOf(writeExactJson(body));
      const seen = overview.peek();
      const wasIdle = seen?.asleep === true && !isSelfHosted(seen);
      const started = performance.now();
      const {
        status,
        task_id,
        warnings = [],
      } = await client.peek().tasks.submit(circuit, body, { idempotency_key: idempotencyKey });
      const tookMs = performance.now() - started;
      if (status === "cached") notify(await describeEarlier(task_id, body.name));
      else if (wasIdle) notify(`The idle cluster woke up and accepted the task in ${duration(tookMs)}`);
      if (isOpen.current) navigate(href("tasks", task_id));
      if (warnings.length > 0) warn(sentences(warnings));
    } catch (error) {
      failure.value = noteError(error);
      errors.value = failure.value.errors;
    } finally {
      busy.value = false;
      void refresh();
    }
  };
  return { busy, failure, errors, send };
}
