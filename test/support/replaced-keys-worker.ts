/** The zkVM test Worker, in which the built-in circuit `range` also has a throwaway key. */
import "./replace-range-key.ts";

export { default, Replica } from "./zkvm-worker.ts";
