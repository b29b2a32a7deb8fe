/** Removes a directory when this process ends in a way that runs none of its code, such as `kill -9`. */
import { spawn } from "node:child_process";
import type { Socket } from "node:net";
import { resolve } from "node:path";

/**
 * `read` returns when the kernel closes the pipe of the ended process. A service manager sends its signal to all processes, so the
 * shell ignores it. The first `rm` can fail while a command still writes, until its guard has ended it.
 */
const SCRIPT = `trap '' HUP INT TERM; read -r _; rm -rf "$DIRECTORY" || { sleep 3; rm -rf "$DIRECTORY"; }`;

/** Returns the function that cancels the removal. It does nothing on a system without a shell. */
export function removeAfterExit(directory: string): () => void {
  try {
    // A shell needs far less memory than another Node, and this one waits for as long as the process runs.
    const shell = spawn("/bin/sh", ["-c", SCRIPT], {
      env: { PATH: process.env.PATH, DIRECTORY: resolve(directory) },
      stdio: ["pipe", "ignore", "ignore"],
      detached: true,
    });
    shell.on("error", () => {}).unref();
    (shell.stdin as Socket).unref();
    return () => void shell.kill("SIGKILL");
  } catch {
    // Node's permission model can forbid child processes.
    return () => {};
  }
}
