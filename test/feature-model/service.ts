/** A tenant's service, which calls the cluster through the JavaScript client, and can be restarted. */
import { fileURLToPath } from "node:url";
import { compileFunction } from "node:vm";
import { buildSync } from "esbuild";
import type { Client, createClient } from "../../src/client/index.ts";
import { RETRY_FOR_MS } from "./site.ts";

const { outputFiles } = buildSync({
  entryPoints: [fileURLToPath(new URL("../../src/client/index.ts", import.meta.url))],
  bundle: true,
  format: "cjs",
  write: false,
});
const evaluateClient = compileFunction(outputFiles[0]?.text ?? "", ["module"]);

/** Loads a new copy of the client, because it tracks the holds of a process in a module's variable. */
function loadClient(): typeof createClient {
  const module = { exports: {} as { createClient: typeof createClient } };
  evaluateClient(module);
  return module.exports.createClient;
}

export interface Exchange {
  /** The request's URL, followed by its body if that is text. */
  readonly request: string;
  readonly response: string;
}

export interface ServiceOptions {
  url(): string;
  token(): string;
  onExchange(exchange: Exchange): void;
}

/** Handles one request in place of the network. `send` passes it to the cluster. */
export type Interception = (send: () => Promise<Response>) => Promise<Response>;

export class Service {
  /** The warnings that the client has reported. */
  readonly warnings: string[] = [];
  readonly #options: ServiceOptions;
  #client: Client | undefined;
  #intercepted: { readonly url: RegExp; readonly handle: Interception } | undefined;

  constructor(options: ServiceOptions) {
    this.#options = options;
  }

  get client(): Client {
    this.#client ??= loadClient()({
      url: this.#options.url(),
      token: this.#options.token,
      retry_for_ms: RETRY_FOR_MS,
      onWarning: (warning) => void this.warnings.push(warning),
      fetch: (url, init) => {
        const send = () => this.#send(String(url), init);
        const intercepted = this.#intercepted;
        if (!intercepted?.url.test(String(url))) return send();
        this.#intercepted = undefined;
        return intercepted.handle(send);
      },
    });
    return this.#client;
  }

  /** Forgets everything that the client knew, as if its process had been killed. */
  restart(): void {
    this.#client = undefined;
  }

  /** Runs `call`, and lets `handle` deal with its first request to a matching URL, if it makes one. */
  async intercepting<Result>(
    url: RegExp,
    handle: Interception,
    call: () => Promise<Result>,
  ): Promise<Result> {
    this.#intercepted = { url, handle };
    try {
      return await call();
    } finally {
      this.#intercepted = undefined;
    }
  }

  /** Sends a GET request without the client, and returns the response's status. */
  async statusOf(path: string): Promise<number> {
    const headers = { authorization: `Bearer ${this.#options.token()}` };
    return (await this.#send(this.#options.url() + path, { headers })).status;
  }

  async #send(url: string, init?: RequestInit): Promise<Response> {
    const response = await fetch(url, init);
    const request = url + (typeof init?.body === "string" ? init.body : "");
    this.#options.onExchange({ request, response: await response.clone().text() });
    return response;
  }
}
