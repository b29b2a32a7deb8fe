// The part of snarkjs that Troika calls; the package ships no types of its own.
declare module "snarkjs" {
  /** A path or an in-memory file. Pass `{type: "mem"}` for an output, and also set `data` for an input. */
  type File = string | Uint8Array | { type: "mem"; data?: Uint8Array };

  interface Curve {
    readonly name: string;
    /** The order of the scalar field. */
    readonly r: bigint;
    readonly tm: {
      readonly workers?: readonly { addEventListener(type: "error", listener: () => void): void }[];
    };
    terminate(): Promise<void>;
  }

  export const curves: {
    getCurveFromName(name: "bn128" | "bls12381", options?: { singleThread?: boolean }): Promise<Curve>;
  };

  export const powersOfTau: {
    newAccumulator(curve: Curve, power: number, file: File): Promise<unknown>;
    contribute(from: File, to: File, name: string, entropy: string): Promise<unknown>;
    preparePhase2(from: File, to: File): Promise<unknown>;
    verify(file: File): Promise<boolean>;
  };

  export const zKey: {
    newZKey(r1cs: File, ptau: File, zkey: File): Promise<unknown>;
    contribute(from: File, to: File, name: string, entropy: string): Promise<unknown>;
    verifyFromR1cs(r1cs: File, ptau: File, zkey: File): Promise<boolean>;
    exportVerificationKey(zkey: File): Promise<Record<string, unknown>>;
  };

  export const wtns: {
    calculate(
      input: Record<string, unknown>,
      wasm: File,
      witness: File,
      options?: { sanityCheck: boolean },
    ): Promise<void>;
  };

  interface Protocol {
    prove(zkey: File, witness: File): Promise<{ proof: Record<string, unknown>; publicSignals: string[] }>;
    fullProve(
      input: Record<string, unknown>,
      wasm: File,
      zkey: File,
    ): Promise<{ proof: Record<string, unknown>; publicSignals: string[] }>;
    verify(verifyingKey: unknown, publicSignals: unknown, proof: unknown): Promise<boolean>;
  }
  interface UniversalProtocol extends Protocol {
    setup(r1cs: File, ptau: File, zkey: File): Promise<unknown>;
  }

  export const groth16: Protocol;
  export const plonk: UniversalProtocol;
  export const fflonk: UniversalProtocol;
}
