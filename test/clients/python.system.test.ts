/** Tests behavior that is specific to the Python client. */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { rootCertificates } from "node:tls";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { startCluster, type TestCluster } from "../../testing/index.ts";
import { examplesOf } from "../docs/examples.ts";
import { hasToolchains, inCheckout, shell } from "./programs.ts";
import { pythonPath } from "./python-path.ts";

let directory: string;
let cluster: TestCluster;

/**
 * Runs Python code and returns all its output, including warnings such as those about unclosed connections.
 */
function python(code: string): Promise<string> {
  writeFileSync(join(directory, "program.py"), `import troika\nclient = troika.Client.from_env()\n${code}`);
  return shell(
    directory,
    "python3 -W always::ResourceWarning program.py >output 2>&1 && cat output || { cat output >&2; exit 1; }",
    {
      PYTHONPATH: pythonPath(),
      TROIKA_URL: cluster.url,
    },
  );
}

/** Runs Python with `-S`, which hides all installed packages. */
const WITHOUT_LIBRARY = ["env", `PYTHONPATH=${inCheckout("clients/python")}`, "python3", "-B", "-S"];

/** Python code for a server that never responds. `until(n)` waits until it has n connections. */
const SILENT_HOST = `
import asyncio, gc, uuid
connections = 0

async def hold(reader, writer):
    global connections
    connections += 1
    await reader.read()
    connections -= 1
    writer.close()

async def until(count):
    while connections != count:
        await asyncio.sleep(0.01)

async def silent_url(scheme):
    server = await asyncio.start_server(hold, "127.0.0.1", 0)
    return server, f"{scheme}://127.0.0.1:{server.sockets[0].getsockname()[1]}"
`;

const PROVER = `
import asyncio, troika

async def prove(job):
    await asyncio.sleep(0)
    if "bad" in job.input:
        raise troika.NoProof("it is bad")
    files = [path.read_bytes() for path in sorted(job.files.iterdir())]
    job.output.write_bytes(b"".join([repr(job.input).encode(), *files]))

troika.serve(prove)
`;

describe.skipIf(!hasToolchains)("the Python client", { timeout: 120_000 }, () => {
  beforeAll(async () => {
    directory = mkdtempSync(join(tmpdir(), "troika-python-"));
    const run = [...WITHOUT_LIBRARY, "{folder}/prover.py"];
    const PROVERS_FILE = join(directory, "provers.json");
    writeFileSync(join(directory, "prover.py"), PROVER);
    writeFileSync(PROVERS_FILE, JSON.stringify({ circuits: { echo: { run, job: "{job}" } } }));
    cluster = await startCluster({
      pool: { PROVERS_FILE, CIRCUITS: "echo,preimage" },
      variables: { REPLICAS: "1" },
    });
    for (const name of ["echo", "idle"]) await cluster.client.circuits.put(name, { system: "external" });
  }, 180_000);

  afterAll(async () => {
    await cluster?.close();
    rmSync(directory, { recursive: true, force: true });
  });

  const saved = () => readFileSync(join(directory, "result"), "utf8");

  test("a prover can be an async function", async () => {
    await python(`client.submit("echo", {"n": 1}, max_attempts=1).wait(60).save("result")`);
    expect(saved()).toBe("{'n': 1}");
    await expect(python(`client.submit("echo", {"bad": 1}).wait(60)`)).rejects.toThrow(
      /invalid-input: it is bad/,
    );
  });

  test("inputs can contain array.array values, and a result can be passed as a dependency", async () => {
    await python(`
from array import array
first = client.submit("echo", {"x": array("Q", [1, 2**64 - 1])}).wait(60)
client.submit("echo", after=[first], files={"rest": b"!"}).wait(60).save("result")`);
    expect(saved()).toBe("{}{'x': [1, 18446744073709551615]}!");
  });

  test("a batch takes each item as it is yielded, including the contents of a rewritten file", async () => {
    const printed = await python(`
from pathlib import Path
def requests():
    reused, files = {"order": {}}, {"data": "data.txt"}
    for amount in 100, 200, 300:
        reused["order"]["amount"] = amount
        Path("data.txt").write_text(f" {amount}")
        yield troika.Request(reused, files=files)
for task in client.batch("echo", requests()):
    task.wait(60).save("result")
    print(Path("result").read_text())`);
    expect(printed.trim().split("\n")).toEqual(
      [100, 200, 300].map((n) => `{'order': {'amount': ${n}}} ${n}`),
    );
  });

  test("an iterator of parents applies to every batch item that shares it", async () => {
    const printed = await python(`
parent = client.submit("idle", {"parent": 1})
shared = iter([parent])
requests = [troika.Request({"request": n}, after=shared) for n in (1, 2)]
tasks = client.batch("idle", [{"item": 1}, {"item": 2}, *requests], after=(each for each in [parent]))
tasks += client.batch("idle", requests)
print([task.get().get("after") == {"part-000": parent.id} for task in tasks])`);
    expect(printed).toBe("[True, True, True, True, True, True]\n");
  });

  test.each([
    [
      '{"salt": [1, b"secret"]}',
      /TypeError: input\.salt\[1\] has the type bytes, which is not JSON serializable\s*$/,
    ],
    ['{"a": {"b": float("nan")}}', /ValueError: input\.a\.b is NaN or infinite/],
  ])("the error for the input %s names the field and its type", async (input, message) => {
    await expect(python(`client.submit("preimage", ${input})`)).rejects.toThrow(message);
  });

  test("a file of the wrong type raises a TypeError that identifies it", async () => {
    await expect(python(`client.submit("echo", files={"data": open("program.py", "rb")})`)).rejects.toThrow(
      "TypeError: the file data must be a path, bytes or a reference, not BufferedReader",
    );
  });

  test("a timeout of the wrong type gives a helpful error", async () => {
    await expect(python("import datetime; client.wait_many(timeout=datetime.timedelta(1))")).rejects.toThrow(
      "timeout must be a number of seconds, not timedelta",
    );
  });

  test("a list of files is rejected with an example", async () => {
    await expect(python(`client.submit("echo", files=["program.py"])`)).rejects.toThrow(
      "TypeError: files must be a dict",
    );
  });

  test("without the HTTP library, a client says what to install", async () => {
    const script = `${WITHOUT_LIBRARY.map((part) => `'${part}'`).join(" ")} -c 'import troika; troika.Client.from_env()'`;
    await expect(shell(directory, script)).rejects.toThrow('Run: pip install "httpx2>=2.19,<3"');
  });

  test("uploads work after the main thread has finished, and during interpreter exit", async () => {
    const printed = await python(`
import atexit, threading

def late():
    threading.main_thread().join()
    print(client.read(client.upload(b"late")))

threading.Thread(target=late).start()
atexit.register(lambda: print(client.upload(b"at exit")["bytes"]))`);
    expect(printed).toContain("b'late'\n7\n");
  });

  test.for(["fork", "spawn"])(
    "tasks and errors can be returned from a process pool that uses %s",
    async (method) => {
      const printed = await python(`
import multiprocessing
from concurrent.futures import ProcessPoolExecutor

def submit():
    client.batch("echo", [{"pool": "${method}"}, troika.Request({}, max_attempts=101)])

if __name__ == "__main__":
    with ProcessPoolExecutor(1, multiprocessing.get_context("${method}")) as pool:
        task, refusal = pool.submit(submit).exception().results
        result = pool.submit(task.wait, 60).result()
    print(refusal.code, result.read().decode())`);
      expect(printed).toBe(`invalid-request {'pool': '${method}'}\n`);
    },
  );

  test("every error can be rebuilt from its args, as Celery does", async () => {
    const printed = await python(`
failed = troika.TaskFailed({"task_id": "t", "status": "expired"})
refused = troika.Refused("too-large", "it is large", 413)
for error in [failed, refused, troika.BatchError([refused]), troika.Unavailable("no-leader", "wait")]:
    rebuilt = type(error)(*error.args)
    print(type(rebuilt).__name__, rebuilt.code, str(rebuilt) == str(error))`);
    expect(printed).toBe(
      "TaskFailed expired True\nRefused too-large True\nBatchError too-large True\nUnavailable no-leader True\n",
    );
  });

  test("a client uses the ssl module's new context class if gevent has replaced it in the meantime", async () => {
    const printed = await python(`
import os, pathlib, socket, ssl
pathlib.Path("ca.pem").write_text(${JSON.stringify(rootCertificates[0])})

class Patched(ssl.SSLContext):
    # The standard setters would recurse forever once ssl.SSLContext is a subclass.
    verify_mode, verify_flags = ssl._SSLContext.verify_mode, ssl._SSLContext.verify_flags

    def wrap_socket(self, *arguments, **options):
        raise ssl.SSLCertVerificationError(f"patched, with {len(self.get_ca_certs())} CA")

    def load_default_certs(self, purpose):
        pass

with socket.create_server(("127.0.0.1", 0)) as server:
    early = troika.Client(f"https://127.0.0.1:{server.getsockname()[1]}", ca_file="ca.pem", retry_for=0)
    os.environ.update(SSL_CERT_FILE="", SSL_CERT_DIR="")
    os.chdir("/")
    ssl.SSLContext = Patched
    try:
        early.call("GET", "/health")
    except troika.Error as error:
        print(error)`);
    expect(printed).toContain("patched, with 1 CA");
  });

  test("a pickled task omits the token, and gives a helpful error if another program uses it", async () => {
    const printed = await python(`
import os, pathlib, pickle
own = troika.Client(os.environ["TROIKA_URL"], "SECRET")
os.environ["TROIKA_TOKEN"] = "SECRET"
tasks = [own.task("a"), troika.Client.from_env().task("b"), troika.AsyncClient.from_env().task("c")]
pickled = pickle.dumps(tasks)
print(b"SECRET" in pickled)
pathlib.Path("tasks").write_bytes(pickled)`);
    expect(printed).toBe("False\n");
    await expect(python(`import pickle\npickle.load(open("tasks", "rb"))[0].get()`)).rejects.toThrow(
      "tokens aren't pickled",
    );
  });

  test("forked processes share a client that has an open connection", async () => {
    const printed = await python(`
import multiprocessing
client.submit("idle", {"fork": "parent"})

def gets_its_own_answers(n):
    task = client.submit("idle", {"fork": n})
    return all(task.get()["task_id"] == task.id for _ in range(10))

with multiprocessing.get_context("fork").Pool(3) as pool:
    children = pool.map_async(gets_its_own_answers, range(3))
    print(gets_its_own_answers(3), children.get(60))`);
    expect(printed).toBe("True [True, True, True]\n");
  });

  test("the README's programs wait for many tasks, delete them, and use asyncio", async () => {
    const blocks = examplesOf("", readFileSync(inCheckout("clients/python/README.md"), "utf8"));
    const program = (name: string) => blocks.find(({ text }) => text.includes(name))?.text ?? "";
    expect(await python(program("client.wait_many("))).toMatch(/^([\w-]{36} \['\d+', '\d+'\]\n){2}$/);
    expect((await cluster.client.tasks.list({ circuit: "preimage" })).items).toEqual([]);
    expect(await python(program("AsyncClient"))).toMatch(/^\['\d+', '\d+'\]\n$/);
  });

  test("a UUID object is accepted as a task ID", async () => {
    const printed = await python(`
import uuid
id = uuid.UUID(client.submit("echo", {"uuid": 1}).id)
child = client.submit("echo", after=[id])
print(client.task(id).wait(60).read(), child.wait(60).read(), [each.status for each in client.wait_many([id])])`);
    expect(printed).toBe(`b"{'uuid': 1}" b"{}{'uuid': 1}" ['completed']\n`);
  });

  test.for(["nmae='a'", "name=None"])("list(%s) does not list all tasks", async (filter) => {
    await expect(python(`next(client.list(${filter}))`)).rejects.toThrow(/TypeError: .*filter/);
  });

  test("an endless wait accepts tasks from another thread, and can be resumed and closed", async () => {
    const printed = await python(`
import threading
idle = client.submit("idle", {"endless": 1})
waits = client.wait_many(forever=True)
threading.Thread(target=lambda: waits.add(idle, client.submit("echo", {"endless": 1}))).start()
for ended in waits:
    print(ended.result().read())
    break
idle.cancel()
for ended in waits:
    try:
        ended.result()
    except troika.TaskFailed as error:
        print(error.code)
    threading.Thread(target=waits.close).start()
idle.retry()
try:
    list(client.wait_many([idle], timeout=0.2))
except TimeoutError as error:
    print(error)`);
    expect(printed).toBe(`b"{'endless': 1}"\ncancelled\ntimed out while still waiting for 1 of the tasks\n`);
  });

  test("a wait's iterator still works after asyncio.wait_for times out", async () => {
    const code = `
import asyncio, uuid
async def main():
    waits = troika.AsyncClient.from_env().wait_many(forever=True)
    iterator = aiter(waits)
    try:
        await asyncio.wait_for(anext(iterator), 0.05)
    except TimeoutError:
        waits.add(uuid.uuid4())
    print((await anext(iterator)).status)
    waits.close()
    print(await anext(iterator, "closed"))
asyncio.run(main())`;
    expect((await python(code)).trim()).toBe("not-found\nclosed");
  });

  test("the async client reports why it can't connect", async () => {
    const code = `
import asyncio, resource
async def main():
    client = troika.AsyncClient.from_env(retry_for=0)
    # The first request imports modules, which needs file descriptors.
    await client.call("GET", "/api/v1/workers", retry_for=60)
    await client.close()
    resource.setrlimit(resource.RLIMIT_NOFILE, (3, 3))
    try:
        await client.call("GET", "/api/v1/workers")
    except troika.Unavailable as error:
        print(error)
asyncio.run(main())`;
    expect(await python(code)).toContain("Too many open files");
  });

  test("short waits time out on an unresponsive host, and then skip it", async () => {
    const printed = await python(`
import os, socket, time
id = client.submit("echo", {"silent": 1}).wait(60).task["task_id"]
with socket.create_server(("127.0.0.1", 0)) as silent:
    urls = [f"http://127.0.0.1:{silent.getsockname()[1]}", os.environ["TROIKA_URL"]]
    start = time.monotonic()
    try:
        troika.Client(urls[0]).task(id).wait(0.1)
    except TimeoutError:
        print("before an ordinary request ends:", time.monotonic() - start < 10)
    task = troika.Client(urls).task(id)
    try:
        task.wait(0.1)
    except TimeoutError:
        print(task.wait(2).id == id)`);
    expect(printed).toContain("before an ordinary request ends: True\nTrue\n");
  });

  // The https case covers connections that are canceled during the TLS handshake.
  test.for(["http", "https"])(
    "canceled waits over %s don't leak connections or asyncio tasks",
    async (scheme) => {
      const printed = await python(`${SILENT_HOST}
async def main():
    server, url = await silent_url("${scheme}")
    client = troika.AsyncClient(url)

    async def many():
        async for _ in client.wait_many(uuid.uuid4() for _ in range(20_000)):
            pass

    waits = [asyncio.create_task(client.task(uuid.uuid4()).wait()) for _ in range(20)] + [asyncio.create_task(many())]
    await until(24)
    # Neither the end of a long poll nor the garbage collector may be what closes them.
    asyncio.get_running_loop().call_later(20, asyncio.current_task().cancel)
    gc.disable()
    for wait in waits:
        wait.cancel()
    # A cancellation can also arrive at any step of connecting.
    for steps in range(30):
        wait = asyncio.create_task(client.task(uuid.uuid4()).wait())
        for _ in range(steps):
            await asyncio.sleep(0)
        wait.cancel()
    while len(asyncio.all_tasks()) > 1:
        await asyncio.sleep(0.01)
    print(connections)
    server.close()

asyncio.run(main())`);
      expect(printed).toBe("0\n");
    },
  );

  test("a client can be reused across event loops without calling close()", async () => {
    const printed = await python(`
import asyncio
other = troika.AsyncClient.from_env()

async def main():
    task = await other.submit("echo", {"loops": 1})
    print(task.existed, await (await task.wait(60)).read() == client.task(task).wait(60).read())

asyncio.run(main())
asyncio.run(main())`);
    expect(printed).toBe("False True\nTrue True\n");
  });

  test("a batch's options and its items' add up, and a conflict submits nothing", async () => {
    const printed = await python(`
left, right = client.batch("idle", [{"side": "left"}, {"side": "right"}])
shared = {"tags": ["ann"], "requires": {"gpu": "yes"}, "files": {"a": b"a"}, "after": {"left": left}, "priority": 5}
own = {"tags": ["big", "ann"], "requires": {"size": "l"}, "files": {"b": b"b"}, "after": {"right": right}, "priority": 5}
items = [troika.Request({"merged": 1}, **own), troika.Request({"merged": 2}, **dict.fromkeys(own))]
for task in client.batch("idle", items, **shared):
    found = task.get()
    print(*(",".join(sorted(found[name])) for name in ("tags", "requires", "files", "after")), found["priority"])
for name, first, second in ("priority", 1, 2), ("after", [left], [right]), ("files", {"a": b"a"}, {"a": b"b"}):
    try:
        client.batch("idle", [{"n": 0}, troika.Request({}, **{name: second})], tags=["conflict"], **{name: first})
    except ValueError as error:
        print(str(error).partition(" for ")[2])
print(len(list(client.list(tag="conflict"))))`);
    expect(printed.trim().split("\n")).toEqual([
      "ann,big gpu,size a,b left,right 5",
      "ann gpu a left 5",
      "priority; remove one of them",
      "after.part-000; give the parents different names in a dict",
      "files.a; remove one of them",
      "0",
    ]);
  });

  test("the sync and async clients have the same methods and arguments, and the package's help is short", async () => {
    const printed = await python(`
import inspect, pydoc

def methods(name):
    members = inspect.getmembers(getattr(troika, name), inspect.isfunction)
    return {name: list(inspect.signature(method).parameters) for name, method in members if name[0] != "_"}

print([name for name in ("Client", "Task", "Result", "Waits", "Ended") if methods(name) != methods("Async" + name)])
help = pydoc.render_doc(troika)
print(help.count("\\n") < 100, [name for name in dir(troika) if name[0] != "_" and name not in help])`);
    expect(printed).toBe("[]\nTrue []\n");
  });

  test.each([
    ['submit({"a": 1})', "must be the circuit's name"],
    ['batch("idle", {"a": 1})', "takes a list of inputs"],
    ['task("t").proof', "the result that wait() returns"],
  ])("client.%s fails with a helpful error", async (call, fact) => {
    await expect(python(`client.${call}`)).rejects.toThrow(fact);
  });
});
