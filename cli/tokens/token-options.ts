/** What `token` does alike for the tokens of a cluster and those of a file. */
import { basename } from "node:path";
import { Problem, UsageProblem } from "../../process/problem.ts";
import { LIMITED_ROLES, ROLES, type Role, TOKEN_NAME } from "../../src/config/tokens.ts";
import { print, shellWord } from "../terminal/output.ts";

export interface TokenOptions {
  readonly name: string;
  /** A token that is rotated keeps its role by default. */
  readonly role: Role | undefined;
  /** A token that is rotated keeps its limit by default. */
  readonly circuits?: readonly string[];
  readonly json: boolean;
  readonly rotate?: boolean;
  /** Milliseconds for which the old token stays valid. */
  readonly overlap?: number;
  /** The token goes into this folder, and is not printed. */
  readonly out?: string;
  readonly url?: string | undefined;
}

export interface Rights {
  readonly role: Role;
  readonly circuits?: readonly string[] | undefined;
}

export function requireName(name: string): void {
  if (!TOKEN_NAME.test(name))
    throw new Problem(
      `"${name}" is not a valid token name. Use 1 to 64 letters, digits, dots, dashes or underscores.`,
    );
}

/**
 * @param old the newest token of that name
 * @param holder names the file or the cluster
 */
export function rightsOf(options: TokenOptions, old: Rights | undefined, holder: string): Rights {
  const { name, rotate } = options;
  if (rotate && old === undefined)
    throw new Problem(`${holder} has no token named ${name}. Use --list to see its tokens.`);
  if (!rotate && old !== undefined)
    throw new Problem(
      `${holder} already has a token named ${name}. Choose another name, or replace it with --rotate.`,
    );
  const role = options.role ?? old?.role;
  if (role === undefined)
    throw new UsageProblem(`The role is missing. Add one of these after the name: ${ROLES.join(", ")}.`);
  const limit = options.circuits ?? old?.circuits;
  const circuits = limit?.includes("*") ? undefined : limit;
  if (circuits !== undefined && !LIMITED_ROLES.includes(role))
    throw new UsageProblem(
      old?.circuits === undefined
        ? `A token with the role ${role} cannot be limited to circuits. Leave out --circuits.`
        : `The token ${name} is limited to ${old.circuits.join(", ")}, but the ${role} role cannot be limited to circuits. To remove the limit, pass --circuits '*'.`,
    );
  return { role, circuits };
}

export const described = (name: string, { role, circuits }: Rights): string =>
  `${name} (${role}${circuits ? `, limited to ${circuits.join(", ")}` : ""})`;

export function printFolder(out: string, name: string, role: Role): void {
  print(`${out} contains the cluster's address and the token for ${name} (${role}).`);
  if (role === "prover")
    print(
      `Copy it to the proving machine, and run this command there: sudo troika-pool --install ${shellWord(basename(out))}`,
    );
}
