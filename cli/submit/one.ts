import { Problem } from "../../process/problem.ts";
import type { Submission } from "../../src/api/tasks.ts";
import type { Client } from "../../src/client/index.ts";
import { clientFor, type Target } from "../connection/target.ts";
import { uploadAll } from "../connection/transfers.ts";
import { releasingOnInterrupt } from "../connection/uploads.ts";
import { checkArgument } from "./bare-input.ts";
import { examineInputFile } from "./input-file.ts";
import { conflictWithFlags, requestBody, type TaskFlags } from "./request.ts";
import { type SealFlags, sealingOf, unsealedMistake, uploadSealed } from "./sealing.ts";
import { advisingFile } from "./too-large.ts";

export interface InputOptions extends Target, TaskFlags, SealFlags {
  readonly circuit: string;
  /** JSON, `@file` or `-` for standard input. */
  readonly input: string;
}

/**
 * Checks and submits a single input.
 * @param given The parsed form of `options.input`.
 */
export function submitInput(client: Client, given: object, options: InputOptions): Promise<Submission> {
  const work = () => checkAndSubmit(client, given, options);
  return options.file === undefined ? work() : releasingOnInterrupt(work);
}

async function checkAndSubmit(client: Client, given: object, options: InputOptions): Promise<Submission> {
  const circuit = await client.circuits.get(options.circuit);
  checkArgument(given, circuit);
  const conflict = conflictWithFlags(given, circuit, options) ?? unsealedMistake(given, circuit, options);
  if (conflict !== undefined) throw new Problem(`The input ${conflict}.`);
  const sealing = await sealingOf(options, circuit);
  const body = await requestBody(given, {
    circuit,
    flags: options,
    sealing,
    place: options.input,
    returned: await examineInputFile(options.file?.input, circuit),
    client: clientFor(options),
    upload: (paths) => (sealing ? uploadSealed : uploadAll)(clientFor(options), paths),
  });
  return client.tasks.submit(circuit.name, body).catch(advisingFile(circuit));
}
