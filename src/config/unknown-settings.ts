/** Finds the names among a cluster's settings that Troika doesn't know, and so would ignore. */
import { MORE_TOKENS } from "./tokens.ts";
import { refusalText, type Settings, type UnknownName, unknownNames } from "./unknown-names.ts";
import { variables } from "./variables.ts";

export function unknownSettings(settings: Settings): readonly UnknownName[] {
  return unknownNames(settings, Object.keys(variables.shape)).filter(({ name }) => !MORE_TOKENS.test(name));
}

/** Describes the unknown names, for a source of settings that only Troika reads. */
export function unknownSettingsError(settings: Settings): string | undefined {
  return unknownSettings(settings).map(refusalText).join("\n") || undefined;
}
