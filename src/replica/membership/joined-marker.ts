/**
 * The file `joined/CLUSTER_ID` in a host's directory records that the host has been part of that cluster. It
 * lives outside the storage, so that a host can tell a lost database from a first start. Asking peers isn't
 * enough: a single server has none, and `host.json` may predate the other hosts.
 */
import { runAfter } from "../../runtime/timers.ts";

/** A binding to a writable workerd `disk` service. */
export interface MarkerDirectory {
  fetch(url: string, init: { readonly method: string; readonly body?: string }): Promise<Response>;
}

/** A second marker in the same directory, which the installer creates on hosts that join by invitation. */
export const INVITED_MARKER = "by-invitation";

const RETRY_MS = 10_000;
/** An explanation for operators who find the file. The code only checks whether it exists. */
const CONTENT =
  "This host has been part of this cluster. If it loses its database, it won't start an empty one.\n";

export class JoinedMarker {
  readonly #directory: MarkerDirectory;
  readonly #path: string;
  readonly #warn: (text: string) => void;
  #writing: Promise<void> | undefined;

  constructor(directory: MarkerDirectory, clusterId: string, warn: (text: string) => void) {
    this.#directory = directory;
    this.#path = `joined/${clusterId}`;
    this.#warn = warn;
  }

  /** Whether this host has ever been part of the cluster. Rejects if the directory can't be read. */
  exists(): Promise<boolean> {
    return this.#has(this.#path);
  }

  /** Whether this host was installed from an invitation. Rejects if the directory can't be read. */
  isInvited(): Promise<boolean> {
    return this.#has(`joined/${INVITED_MARKER}`);
  }

  async #has(path: string): Promise<boolean> {
    const { ok, status } = await this.#directory.fetch(`http://${path}`, { method: "HEAD" });
    if (!ok && status !== 404) throw new Error(`${path} cannot be read: ${status}`);
    return ok;
  }

  /**
   * Writes the marker file, unless this instance has already done so. Never rejects: after a failure, a later
   * call retries.
   */
  write(): Promise<void> {
    this.#writing ??= this.#put().catch((error: unknown) => {
      this.#warn(`bootstrap: ${this.#path} cannot be written in this host's directory: ${String(error)}`);
      runAfter(RETRY_MS, () => {
        this.#writing = undefined;
      });
    });
    return this.#writing;
  }

  async #put(): Promise<void> {
    if (await this.exists()) return;
    const { ok, status } = await this.#directory.fetch(`http://${this.#path}`, {
      method: "PUT",
      body: CONTENT,
    });
    if (!ok) throw new Error(`status ${status}`);
  }
}
