/** A V8 inspector protocol client for Node, or for a workerd started with `--inspector-addr`. */
import { WebSocket } from "undici";

interface Waiting {
  readonly resolve: (result: unknown) => void;
  readonly reject: (error: Error) => void;
}

interface Message {
  readonly id?: number;
  readonly result?: unknown;
  readonly error?: { readonly message: string };
  readonly method?: string;
  readonly params: { readonly sessionId: string; readonly message: string };
}

export class Inspector {
  readonly #socket: WebSocket;
  readonly #waiting = new Map<number, Waiting>();
  readonly #threads = new Set<string>();
  #next = 1;

  private constructor(socket: WebSocket) {
    this.#socket = socket;
    socket.addEventListener("message", ({ data }) => this.#receive(String(data)));
    socket.addEventListener("close", () => {
      for (const { reject } of this.#waiting.values()) reject(new Error("the inspector's session is closed"));
      this.#waiting.clear();
    });
  }

  #receive(text: string): void {
    const { id, result, error, method, params } = JSON.parse(text) as Message;
    if (method === "NodeWorker.attachedToWorker") this.#threads.add(params.sessionId);
    if (method === "NodeWorker.receivedMessageFromWorker") this.#receive(params.message);
    if (id === undefined) return;
    const waiting = this.#waiting.get(id);
    this.#waiting.delete(id);
    if (error === undefined) waiting?.resolve(result);
    else waiting?.reject(new Error(error.message));
  }

  /** Connects to the one isolate that router and replicas share. */
  static async open(port: number): Promise<Inspector> {
    const response = await fetch(`http://127.0.0.1:${port}/json/list`);
    const [target] = (await response.json()) as readonly { readonly webSocketDebuggerUrl: string }[];
    if (target === undefined) throw new Error("the inspector has nothing to inspect");
    const socket = new WebSocket(target.webSocketDebuggerUrl);
    await new Promise<void>((resolve, reject) => {
      socket.addEventListener("open", () => resolve());
      socket.addEventListener("error", () => reject(new Error("the inspector does not answer")));
    });
    return new Inspector(socket);
  }

  /** Returns the ids of Node's worker threads. */
  async threads(): Promise<readonly string[]> {
    await this.ask("NodeWorker.enable", { waitForDebuggerOnStart: false });
    return [...this.#threads];
  }

  ask<Result>(method: string, params: object = {}, thread?: string): Promise<Result> {
    if (this.#socket.readyState !== WebSocket.OPEN)
      return Promise.reject(new Error("the inspector's session is closed"));
    const id = this.#next++;
    return new Promise((resolve, reject) => {
      this.#waiting.set(id, { resolve: (result) => resolve(result as Result), reject });
      const message = JSON.stringify({ id, method, params });
      if (thread === undefined) this.#socket.send(message);
      else this.ask("NodeWorker.sendMessageToWorker", { sessionId: thread, message }).catch(reject);
    });
  }

  close(): void {
    this.#socket.close();
  }
}
