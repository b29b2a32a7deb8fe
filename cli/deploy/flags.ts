/** The flags that `deploy` handles itself. It passes all others to wrangler. */
export const ROLLING_FLAG = "--rolling";
/** Confirms that this is a first deployment, with no existing cluster. */
export const FIRST_FLAG = "--first";
export const SKIP_FLAG = "--skip-version-check";

export interface DeployFlags {
  readonly rolling: boolean;
  readonly first: boolean;
  readonly skip: boolean;
  readonly forWrangler: readonly string[];
}

export function parseFlags(args: readonly string[]): DeployFlags {
  return {
    rolling: args.includes(ROLLING_FLAG),
    first: args.includes(FIRST_FLAG),
    skip: args.includes(SKIP_FLAG),
    forWrangler: args.filter((arg) => ![ROLLING_FLAG, FIRST_FLAG, SKIP_FLAG].includes(arg)),
  };
}
