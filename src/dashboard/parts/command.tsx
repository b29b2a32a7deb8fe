import { shellWord } from "../../util/shell.ts";
import { CLUSTER, token } from "../live/session.ts";
import { sealArguments } from "../model/tasks/commands.ts";
import { Copy } from "./basics.tsx";

/** Shows a shell command with a copy button. */
export function Command({ text, what }: { readonly text: string; readonly what: string }) {
  return (
    <div class="command">
      <code>{text}</code>
      <Copy text={text} what={what} />
    </div>
  );
}

/** Shows a `troika` command for this cluster. */
export function CliCommand({ words }: { readonly words: string }) {
  return (
    <>
      <Command text={`troika ${words} --url ${shellWord(CLUSTER)}`} what="the command" />
      {token.value !== undefined && <small>It needs your token in TROIKA_TOKEN.</small>}
    </>
  );
}

/** Shows the command that submits a sealed task like this one. */
export function SealCommand({ task }: { readonly task: Parameters<typeof sealArguments>[0] }) {
  return (
    <>
      <CliCommand words={sealArguments(task)} />
      <small>
        Replace POOL_KEY with the pools' public key, which starts with <code>age1</code>. Get it from whoever
        runs them, and not from the cluster.
      </small>
    </>
  );
}
