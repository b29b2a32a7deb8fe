/** The SP1-specific checks of `circuits add`. */
import { readHead } from "../../process/files/read-head.ts";
import { Problem } from "../../process/problem.ts";
import type { NamedPaths } from "../connection/transfers.ts";
import { withFileErrors } from "./source.ts";

const ELF_NAME = /(^|[-_])elf$/;
const MAGIC = "\x7fELF";
/** The offset of `e_machine` in an ELF header, and its value for RISC-V. */
const MACHINE = { at: 18, risc_v: 243 };

const headerOf = (path: string): Promise<Buffer> => readHead(path, MACHINE.at + 2);

/**
 * Checks that artifacts such as `elf` and `parent_elf` are RISC-V ELF files, because a circuit's files can't
 * be changed after registration.
 * @throws {Problem} If one isn't.
 */
export async function checkGuests(definition: unknown, artifacts: NamedPaths = {}): Promise<void> {
  if (!("program_vkey" in Object(definition))) return;
  for (const [name, path] of Object.entries(artifacts)) {
    if (!ELF_NAME.test(name)) continue;
    const header = await withFileErrors(path, () => headerOf(path));
    if (!header.toString("latin1").startsWith(MAGIC) || header.readUInt16LE(MACHINE.at) !== MACHINE.risc_v)
      throw new Problem(
        `${path} is not a RISC-V ELF file. Pass the guest program that \`cargo prove build\` writes.`,
      );
  }
}
