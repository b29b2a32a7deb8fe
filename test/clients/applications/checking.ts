/** Checks an input against its circuit before sealing it, and reads a BLS12-381 proof as a contract's arguments. */
import { type ClientError, createClient } from "troika-client";
import { seal } from "troika-client/sealed";

const client = createClient({ url: process.env.TROIKA_URL ?? "" });
const sealing = {
  recipient: "age1ev2fvykhfzqda97ddh0z6usq2d92cqewvm47j7tcpgyz0dmz0ejq76vvc6",
  public: ["p"],
  circuit: await client.circuits.get("factors", { inputs: true }),
};
const outcomeOf = (input: Record<string, string>) =>
  seal("factors", { input }, sealing).then(
    (body) => `sealed, with ${JSON.stringify(body.input)} in the clear`,
    ({ code, message }: ClientError) => `${code}, ${/input\.\w+/.exec(message)}`,
  );
console.log("complete:", await outcomeOf({ p: "3", s: "5" }));
console.log("missing:", await outcomeOf({ p: "3" }));
console.log("unknown:", await outcomeOf({ p: "3", s: "5", t: "7" }));

const { task_id } = await client.tasks.submit("factors", { input: { p: "3", s: "5" } });
await client.tasks.wait(task_id);
const calldata = await client.tasks.calldata(task_id);
console.log("words:", calldata.map((argument) => [argument].flat(2).length).join());
console.log("signals:", String(calldata.at(-1)));
