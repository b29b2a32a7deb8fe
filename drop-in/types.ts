/** The arguments and results of snarkjs's proving functions. */

/** A path, the content, or a descriptor of snarkjs's library `fastfile`. */
export type FileArgument =
  | string
  | Uint8Array
  | { readonly type: string; readonly data?: Uint8Array | readonly Uint8Array[]; readonly fileName?: string };

export interface ProofResult {
  // biome-ignore lint/suspicious/noExplicitAny: programs pass the proof to functions with the types of snarkjs
  proof: any;
  publicSignals: string[];
}

/** The logger and the options that snarkjs takes after these arguments are ignored. */
export interface Proving {
  fullProve(
    input: object,
    wasm: FileArgument,
    zkey: FileArgument,
    ...ignored: unknown[]
  ): Promise<ProofResult>;
  prove(zkey: FileArgument, witness: FileArgument, ...ignored: unknown[]): Promise<ProofResult>;
}
