/**
 * The file `joined/CLUSTER_ID` in a host's directory says that the host has been in that cluster with others. It is outside the storage,
 * because it matters when the storage is lost: `host.json` may be older than the other hosts, and name none that could be asked.
 */

/** A writable `disk` service of workerd. */
export interface MarkerFolder {
  fetch(url: string, init: { readonly method: string; readonly body?: string }): Promise<Response>;
}

/** The installer writes this file beside it for a host that joins by an invitation. */
export const INVITED_MARKER = "by-invitation";

const RETRY_MS = 10_000;
/** This text is for operators. Only the file's existence counts. */
const CONTENT =
  "This host has been in this cluster with other hosts, so it never founds the cluster alone.\n";

export class JoinedMarker {
  readonly #folder: MarkerFolder;
  readonly #path: string;
  readonly #warn: (text: string) => void;
  #writing: Promise<void> | undefined;

  constructor(folder: MarkerFolder, cluster_id: string, warn: (text: string) => void) {
    this.#folder = folder;
    this.#path = `joined/${cluster_id}`;
    this.#warn = warn;
  }

  /** Rejects if the folder cannot be read. */
  exists(): Promise<boolean> {
    return this.#has(this.#path);
  }

  /** Rejects if the folder cannot be read. */
  isInvited(): Promise<boolean> {
    return this.#has(`joined/${INVITED_MARKER}`);
  }

  async #has(path: string): Promise<boolean> {
    const { ok, status } = await this.#folder.fetch(`http://${path}`, { method: "HEAD" });
    if (!ok && status !== 404) throw new Error(`${path} cannot be read: ${status}`);
    return ok;
  }

  /** Writes the file once for each instance. Never rejects: after a failure, a later call tries again. */
  write(): Promise<void> {
    this.#writing ??= this.#put().catch((error: unknown) => {
      this.#warn(`bootstrap: ${this.#path} cannot be written in this host's directory: ${String(error)}`);
      setTimeout(() => {
        this.#writing = undefined;
      }, RETRY_MS);
    });
    return this.#writing;
  }

  async #put(): Promise<void> {
    if (await this.exists()) return;
    const { ok, status } = await this.#folder.fetch(`http://${this.#path}`, { method: "PUT", body: CONTENT });
    if (!ok) throw new Error(`status ${status}`);
  }
}
