// The ABI of a Noir program, which describes the parameter and return types of `main`. Each value is encoded
// as a list of field elements ("words"). A proof's public inputs are the words of the public parameters, in
// order, followed by those of the return value.

export type AbiType =
  | { readonly kind: "field" | "boolean" }
  | { readonly kind: "integer"; readonly sign: "signed" | "unsigned"; readonly width: number }
  | { readonly kind: "string"; readonly length: number }
  | { readonly kind: "array"; readonly length: number; readonly type: AbiType }
  | { readonly kind: "tuple"; readonly fields: readonly AbiType[] }
  | {
      readonly kind: "struct";
      readonly fields: readonly { readonly name: string; readonly type: AbiType }[];
    };

export type Abi = {
  parameters: { name: string; type: AbiType; visibility: "public" | "private" }[];
  return_type: { abi_type: AbiType; visibility: "public" } | null;
};

/** The name that we give the return value. It is a Noir keyword, so it can't collide with a parameter. */
export const RETURN = "return";

export function wordCount(type: AbiType): number {
  switch (type.kind) {
    case "field":
    case "boolean":
    case "integer":
      return 1;
    case "string":
      return type.length;
    case "array":
      return type.length * wordCount(type.type);
    case "tuple":
      return type.fields.reduce((sum, field) => sum + wordCount(field), 0);
    case "struct":
      return type.fields.reduce((sum, field) => sum + wordCount(field.type), 0);
  }
}

export interface Signal {
  readonly name: string;
  readonly from?: "input";
  readonly count: number;
}

/** Lists an ABI's public inputs in the `signals` format that other circuit definitions use. */
export function signalsOf({ parameters, return_type }: Abi): Signal[] {
  return [
    ...parameters
      .filter(({ visibility }) => visibility === "public")
      .map(({ name, type }) => ({ name, from: "input" as const, count: wordCount(type) })),
    ...(return_type === null ? [] : [{ name: RETURN, count: wordCount(return_type.abi_type) }]),
  ];
}
