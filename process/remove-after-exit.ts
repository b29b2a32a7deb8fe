/** Removes a directory even if this process dies without a chance to clean up, as with `kill -9`. */
import { spawn } from "node:child_process";
import type { Socket } from "node:net";
import { resolve } from "node:path";

/**
 * `read` blocks until this process exits and the kernel closes the pipe. The shell ignores signals, because a
 * service manager sends them to every process in the service. We retry `rm` because a command may keep
 * writing to the directory until its guard stops it.
 */
const SCRIPT = `trap '' HUP INT TERM; read -r _; rm -rf "$DIRECTORY" || { sleep 3; rm -rf "$DIRECTORY"; }`;

/**
 * Schedules the removal, and returns a function that cancels it. Does nothing on a system without a shell.
 */
export function removeAfterExit(directory: string): () => void {
  try {
    // The helper lives as long as this process, so use a shell, which needs far less memory than Node.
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
