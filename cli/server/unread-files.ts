/** Finds the files in a host's directory where a critical setting would have no effect. */
import { join } from "node:path";
import { readJson } from "../../process/files/read-json.ts";
import type { Settings } from "../../src/config/unknown-names.ts";
import { readDotenv } from "../project/variable-files.ts";

function dotenvIn(directory: string): Settings {
  try {
    return readDotenv(directory);
  } catch (error) {
    // A file that the host's user may not read belongs to another program, such as Docker Compose.
    if (Object(error).code === "EACCES") return {};
    throw error;
  }
}

/** Returns the places for `refuseMisplaced`. */
export const inHostFiles = (directory: string): Settings => ({
  "in host.json": readJson(join(directory, "host.json")),
  "in a .env file": dotenvIn(directory),
});
