/** Runs the command line. Expected errors are shown without a stack trace. */
import { Problem, UsageProblem } from "../process/problem.ts";
import { ROOT } from "./directories.ts";
import { createProgram, run, usageOf } from "./program.ts";

/** Only the package `troika` contains this file as JavaScript. Its commands have other names. */
const packaged = import.meta.url.endsWith(".js");

function worded(text: string): string {
  if (!packaged) return text;
  return text.replaceAll("npm run troika -- ", "npx troika ").replaceAll("npm start", "npx troika start");
}

// npm runs a script in the root of the clone, but files are named relative to the directory of the caller.
const { INIT_CWD } = process.env;
if (INIT_CWD && process.cwd() === ROOT) process.chdir(INIT_CWD);

const argv = process.argv.slice(2);
const program = await createProgram(argv[0]);
try {
  await run(program, argv);
  process.exitCode = 0;
} catch (error) {
  if (!(error instanceof Problem)) throw error;
  console.error(`troika: ${worded(error.message)}`);
  if (error instanceof UsageProblem) console.error(`\n${usageOf(program, argv)}`);
  process.exitCode = error.exitCode;
}
