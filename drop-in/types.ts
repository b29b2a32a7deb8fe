/** The arguments and results of snarkjs's proving functions. */

/** A file's path, its contents, or a descriptor for `fastfile`, the I/O library that snarkjs uses. */
export type FileArgument =
  | string
  | Uint8Array
  | {
      readonly type: string;
      readonly data?: Uint8Array | readonly Uint8Array[] | undefined;
      readonly fileName?: string | undefined;
    };

export interface ProofResult {
  // biome-ignore lint/suspicious/noExplicitAny: programs pass the proof to functions with the types of snarkjs
  proof: any;
  publicSignals: string[];
}

/** The proving functions of snarkjs. Their optional logger and options arguments are accepted but ignored. */
export interface Proving {
  fullProve(
    input: object,
    wasm: FileArgument,
    zkey: FileArgument,
    ...ignored: unknown[]
  ): Promise<ProofResult>;
  prove(zkey: FileArgument, witness: FileArgument, ...ignored: unknown[]): Promise<ProofResult>;
}
