/** Gives a prover the plain input of a sealed task, and lets nothing of it out but the proof. */
import { rm } from "node:fs/promises";
import { SettingProblem } from "../../process/problem.ts";
import { parseExactJson } from "../../src/api/json-file.ts";
import { RECIPIENTS_MAX, type SealedInput } from "../../src/api/sealed.ts";
import type { Identities } from "../../src/client/age.ts";
import type { Abi } from "../../src/proofs/systems/noir/abi.ts";
import { pinnedWords } from "../../src/proofs/systems/noir/values.ts";
import { InvalidField } from "../../src/proofs/systems/system.ts";
import type { Proved, ProveOptions, Prover } from "../contract/prover.ts";
import { ProverError } from "../failures/prover-error.ts";
import type { Turn } from "../contract/turn.ts";
import type { ProofJob } from "../contract/proof-job.ts";
import { openEnvelope } from "./envelope.ts";
import { sealedError } from "./failures.ts";
import { encryptResult } from "./files.ts";
import { readIdentityFile } from "./identity-file.ts";

export interface Unsealing {
  readonly identities: Identities;
  /** Whether the log gets the text of a sealed task's failure. */
  readonly logs_errors: boolean;
  readonly isExternal: (circuit: string) => boolean;
  /** Only a Noir program has one. */
  readonly abiOf?: (circuit: string) => Abi | undefined;
}

/** @throws {SettingProblem} */
export async function poolIdentities(path: string | undefined): Promise<Identities> {
  const identities = path ? await readIdentityFile("TROIKA_IDENTITY_FILE", path) : new Map();
  if (identities.size <= RECIPIENTS_MAX) return identities;
  throw new SettingProblem(
    "TROIKA_IDENTITY_FILE",
    `is "${path}", but it may have at most ${RECIPIENTS_MAX} keys.`,
  );
}

/** The reason for a wait is shown with the task, and can name a URL from the envelope. */
function withoutReasons(turn: Turn): Turn {
  return {
    ...turn,
    stalled: (reason, by) =>
      turn.stalled(reason && `A download is waiting for ${by === "room" ? "disk space" : "its server"}.`, by),
  };
}

/** The cluster cannot check a `return` that only the envelope has, and a command or a function may ignore it. */
function checkReturn(abi: Abi, { input, input_json }: ProofJob, { public_inputs }: Proved): void {
  try {
    const pinned = pinnedWords(abi, input_json === undefined ? input : parseExactJson(input_json), "input");
    if (pinned.some((word, i) => word !== null && String(word) !== public_inputs.at(i - pinned.length)))
      throw new InvalidField("input.return", "is not what the program returns");
  } catch (error) {
    throw error instanceof InvalidField ? new ProverError("invalid-input", error.message) : error;
  }
}

/** Takes the turn of every sealed job itself. Its errors can quote secrets. */
export function unsealingProver(
  prover: Prover,
  { identities, isExternal, abiOf }: Unsealing,
): Pick<Prover, "prove" | "takesTurn"> {
  return {
    takesTurn: (job) => job.sealed !== undefined || prover.takesTurn?.(job) === true,
    async prove(job: ProofJob, options: ProveOptions = {}): Promise<Proved> {
      if (job.sealed === undefined) {
        if (identities.size === 0 || !(("troika_envelope" satisfies keyof SealedInput) in Object(job.input)))
          return prover.prove(job, options);
        const message = "This sealed task was assigned by a router that is too old to support sealing.";
        throw new ProverError("files-missing", message, { fault: "transient" });
      }
      const { job: opened, result_to } = await openEnvelope(job, job.sealed, identities);
      if (result_to === undefined && isExternal(job.circuit)) throw sealedError("result-to-missing");
      // What a prover reports as its progress is read from its output, so it is not passed on.
      const { turn, onProgress: _, ...rest } = options;
      const takesTurn = prover.takesTurn?.(opened) === true;
      if (!takesTurn) await turn?.begin();
      const proved = await prover.prove(opened, {
        ...rest,
        turn: takesTurn && turn ? withoutReasons(turn) : undefined,
      });
      const abi = abiOf?.(job.circuit);
      if (abi !== undefined) checkReturn(abi, opened, proved);
      if (proved.output === undefined) return proved;
      try {
        if (result_to === undefined) throw sealedError("result-to-missing");
        turn?.proved();
        const onFull = () =>
          turn?.stalled("The pool is waiting for disk space to encrypt the result.", "room");
        return {
          ...proved,
          output: await encryptResult(proved.output, result_to, { signal: rest.signal, onFull }),
        };
      } finally {
        // A container can leave files that this user cannot remove. That must not cost the result.
        await rm(proved.output, { recursive: true, force: true }).catch(process.emitWarning);
      }
    },
  };
}
