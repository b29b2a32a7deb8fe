/**
 * Converts cluster and operating system errors into CLI messages.
 *
 * The cluster's messages aren't specific to any client, so we append a suggested CLI command. We choose it by
 * the error's code, never by its text.
 */
import { existsSync, readFileSync } from "node:fs";
import { commandLine } from "../../process/installation.ts";
import { Problem } from "../../process/problem.ts";
import { sentence } from "../../process/sentence.ts";
import { describeError, isSystemError } from "../../process/system-error.ts";
import { ClientError, isUntrusted } from "../../src/client/errors.ts";
import { printable } from "../../src/telemetry/printable.ts";
import { installationOf } from "../system/paths.ts";

const run = (words: string, purpose: string): string => `Run \`${commandLine(words)}\` to ${purpose}`;

function tokenVariable(): string | undefined {
  return ["TROIKA_TOKEN_FILE", "TROIKA_TOKEN"].find((name) => process.env[name]);
}

function adviceFor(code: ClientError["code"]): string | undefined {
  switch (code) {
    case "unauthorized":
      return installationOf(process.env.TROIKA_TOKEN_FILE) === undefined
        ? `The token came from ${tokenVariable()}`
        : "On an installed host, root's token may work only at this host's address. If it was revoked, run `sudo troika hosts install`";
    case "role-not-allowed":
      return `Set ${tokenVariable() ?? "TROIKA_TOKEN"} to use a different token`;
    case "circuit-unknown":
      return run("circuits", "list the circuits");
    case "task-not-found":
      return run("tasks", "list the newest tasks");
    case "worker-unknown":
      return run("workers", "list the workers");
    case "file-not-found":
      return run("files", "list the files");
    case "token-unknown":
      return run("token --list", "list the tokens");
    case "replica-unknown":
    case "member-unknown":
      return run("cluster", "list the replicas");
    case "group-not-empty":
      return "To restore a cluster, or to recover lost files or proofs, see docs/disaster.md";
    default:
      return undefined;
  }
}

/**
 * Explains why the file in `NODE_EXTRA_CA_CERTS` is unusable, if it is. Node ignores such a file, sometimes
 * without a warning.
 */
function caFileError(): string | undefined {
  const path = process.env.NODE_EXTRA_CA_CERTS;
  if (!path) return undefined;
  try {
    return readFileSync(path).includes("CERTIFICATE-----")
      ? undefined
      : `${path} contains no PEM certificate`;
  } catch (error) {
    return describeError(error, path);
  }
}

/** Returns the error's message and our advice, without a final period, for use in a longer message. */
export function explainError({ code, message, cause }: ClientError): string {
  const caError = isUntrusted(cause) ? caFileError() : undefined;
  if (caError !== undefined)
    return `the server's certificate is from an unknown CA, and NODE_EXTRA_CA_CERTS can't be used (${caError}). Set it to the path of the cluster's ca.pem`;
  if (code === "unauthorized" && tokenVariable() === undefined)
    return "this cluster requires a token, so set TROIKA_TOKEN or TROIKA_TOKEN_FILE";
  if (
    code === "unauthorized" &&
    tokenVariable() === "TROIKA_TOKEN" &&
    existsSync(process.env.TROIKA_TOKEN ?? "")
  )
    return "TROIKA_TOKEN contains a path instead of a token. To read the token from a file, set TROIKA_TOKEN_FILE";
  const fact = printable(message).replace(/\.$/, "");
  const advice = adviceFor(code);
  return advice === undefined ? fact : `${fact}${fact.endsWith("?") ? "" : "."} ${advice}`;
}

/**
 * Converts an error from the client or the operating system to a {@link Problem}. Other errors are returned
 * unchanged.
 *
 * @param outcome A sentence to print after the error, such as "Nothing was deployed".
 */
export function asProblem(error: unknown, outcome?: string): unknown {
  const after = outcome === undefined ? "" : `\n${sentence(outcome)}`;
  if (isSystemError(error)) return new Problem(`${sentence(describeError(error))}${after}`);
  if (!(error instanceof ClientError)) return error;
  // The request ID is for searching the cluster's log, which only helps if the cluster is at fault.
  const request = error.status >= 500 && error.request_id ? `, request ${error.request_id}` : "";
  const problem = new Problem(`${sentence(explainError(error))} (${error.code}${request})${after}`);
  problem.cause = error;
  return problem;
}

/**
 * Awaits `call`, and on failure appends `outcome` to tell the user what state things were left in. If that is
 * obvious, just let the error propagate.
 */
export async function orProblem<Result>(outcome: string, call: Promise<Result>): Promise<Result> {
  try {
    return await call;
  } catch (error) {
    throw asProblem(error, outcome);
  }
}
