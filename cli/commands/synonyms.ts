/**
 * Accepts commands in the form that people know from other tools, such as `tasks list` or `circuit rm NAME`.
 * A synonym must never change the meaning of a command line that is already valid.
 */
import { commandLine } from "../../process/installation.ts";
import { shellWord } from "../../src/util/shell.ts";
import { warn } from "../terminal/output.ts";

export const LIST: readonly string[] = ["list", "ls"];
const SHOW = ["show", "get", "view", "info", "describe", "inspect", "status"];
const ADD = ["add", "create", "register", "new"];
const REMOVE = ["remove", "rm", "delete"];

const COMMANDS: ReadonlyMap<string, string> = new Map([
  ["task", "tasks"],
  ["circuit", "circuits"],
  ["file", "files"],
  ["operation", "operations"],
  ["worker", "workers"],
  ["pools", "workers"],
  ["tokens", "token"],
  ["host", "hosts"],
  ["log", "logs"],
  ["prove", "submit"],
  ["result", "proof"],
  ["wait", "watch"],
  ["restore", "import"],
  ["version", "--version"],
]);

type Synonym = readonly [command: string, verbs: readonly string[], meaning: string];

const VERBS: readonly Synonym[] = [
  ["tasks", [...LIST, ...SHOW], "tasks"],
  ["tasks", ADD, "submit"],
  ["tasks", REMOVE, "delete"],
  ...["submit", "watch", "proof", "cancel", "retry"].map((verb): Synonym => ["tasks", [verb], verb]),
  ["circuits", LIST, "circuits"],
  ["circuits", SHOW, "circuits show"],
  ["circuits", ADD, "circuits add"],
  ["circuits", [...REMOVE, "retire"], "circuits remove"],
  ["files", LIST, "files"],
  ["files", REMOVE, "files delete"],
  ["events", LIST, "events"],
  ["operations", LIST, "operations"],
  ["cluster", [...LIST, ...SHOW, "health", "members"], "cluster"],
  ["hosts", [...LIST, "status"], "cluster"],
  ["pool", ["start", "run"], "pool"],
  ["pool", [...LIST, "status"], "workers"],
];

/** Synonyms that apply only when followed by an ID, because the verb alone could be a name. */
const VERBS_WITH_ID: readonly Synonym[] = [
  ["operations", SHOW, "operations show"],
  ["workers", SHOW, "workers"],
  ["workers", ["drain"], "drain"],
];

const isOperand = (word: string | undefined): word is string => word !== undefined && !word.startsWith("-");

/** Returns the correct form of a command such as `token revoke NAME`. */
export function tokenVerbAdvice([verb = "", name]: readonly string[]): string | undefined {
  if (!["rotate", "revoke", ...REMOVE].includes(verb) || !isOperand(name)) return undefined;
  const action = verb === "rotate" ? verb : "revoke";
  return `To ${action} the token ${name}, run \`${commandLine(`token ${shellWord(name)} --${action}`)}\`.`;
}

/**
 * Resolves synonyms for `token`, where any verb could also be a name: `token list viewer` creates a token
 * called "list".
 */
async function tokenArguments(words: readonly string[]): Promise<readonly string[]> {
  // Import lazily, because this module loads Zod, which would slow down every other command.
  const { ROLES } = await import("../../src/config/tokens.ts");
  const isRole = (word: string): boolean => ROLES.some((role) => role === word);
  const [verb = "", ...rest] = words;
  const [name, role] = rest;
  const isChange = rest.some((word) => isRole(word) || word === "--rotate" || word === "--revoke");
  if (LIST.includes(verb) && !isChange) return ["--list", ...rest];
  if (ADD.includes(verb) && isOperand(name) && (isOperand(role) || !isRole(name))) return rest;
  const advice = tokenVerbAdvice(words);
  if (advice !== undefined && isRole(name ?? ""))
    warn(`"${verb}" isn't a subcommand, so it is read as a token's name. ${advice}`);
  return words;
}

/** Returns the arguments in their documented form. */
export async function resolveSynonyms(argv: readonly string[]): Promise<readonly string[]> {
  const [first, ...words] = argv;
  if (first === undefined) return argv;
  const [verb = "", ...rest] = words;
  if (
    LIST.includes(first) &&
    /^(tasks|circuits|files|workers|pools|events|operations|tokens|hosts)$/.test(verb)
  )
    return resolveSynonyms([verb, first, ...rest]);
  const command = COMMANDS.get(first) ?? first;
  if (command === "status" && /^[\da-f]{4}/.test(verb)) return ["tasks", ...words];
  if (command === "token") return [command, ...(await tokenArguments(words))];
  const synonyms = isOperand(rest[0]) ? [...VERBS, ...VERBS_WITH_ID] : VERBS;
  const [, , meaning] = synonyms.find(([name, verbs]) => name === command && verbs.includes(verb)) ?? [];
  return meaning === undefined ? [command, ...words] : [...meaning.split(" "), ...rest];
}
