/** Reads lists of input names. */

export const inputsAmong = (
  all: readonly { readonly name: string; readonly from?: string | undefined }[],
): readonly string[] => all.filter(({ from }) => from === "input").map(({ name }) => name);

export const splitNames = (text: string): readonly string[] => text.match(/[^,\s]+/g) ?? [];
