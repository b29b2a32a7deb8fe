/**
 * Corrects the cause in timeout reports from 0.6.0 pools. They blame the machine if a command that timed out
 * printed something like "out of memory", so the failure would never count toward `max_attempts`. We match on
 * that release's exact messages, to avoid overriding a cause that another worker set deliberately.
 */
import type { z } from "zod";
import type { failure } from "../../api/workers.ts";

type Report = Omit<z.output<typeof failure>, "wrong_prover">;

const TIMEOUT = /^The time limit was reached\./;
const WITHHELD = /^(?:The task is sealed, so the|The) reason is withheld/;

export function withTimeoutCause(report: Report): Report {
  const { cause, lacks: _, ...rest } = report;
  const { error_code, message } = report;
  const isTimeout =
    (error_code === "timed-out" && WITHHELD.test(message)) ||
    (["timed-out", "check-failed"].includes(error_code) && TIMEOUT.test(message));
  return isTimeout && cause === "machine" ? rest : report;
}
