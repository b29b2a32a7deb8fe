"""Runs the operations defined in ../driver.ts using the Python client.

With the argument `serve`, it acts as a prover. If DRIVER_ASYNCIO is set, it uses the asyncio client.
"""

import asyncio
import json
import os
import shutil
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from datetime import datetime
from typing import Any

import troika
import troika._channel

INTERRUPTED = {"error": {"code": "interrupted", "message": "canceled", "retryable": False}}


def watch_for_cancellation(op: dict[str, Any], cancel: Callable[..., object], *arguments: object) -> None:
    def watch() -> None:
        while not os.path.exists(op["cancel_on"]):
            time.sleep(0.01)
        cancel(*arguments)

    if "cancel_on" in op:
        threading.Thread(target=watch, daemon=True).start()


def request_of(given: dict[str, Any]) -> troika.Request:
    if "deadline" in given:
        given["deadline"] = datetime.fromisoformat(given["deadline"].replace("Z", "+00:00"))
    return troika.Request(json.loads(given.pop("input", "null")), **given)


def reused_inputs(op: dict[str, Any]) -> Iterator[dict[str, Any]]:
    reused = {"id": op["id"]}
    for amount in op["amounts"]:
        reused["amount"] = amount
        yield reused


def failure(error: Exception) -> dict[str, Any]:
    code = error.code if isinstance(error, troika.Error) else "timeout" if isinstance(error, TimeoutError) else "local"
    retryable, fields = getattr(error, "retryable", False), getattr(error, "fields", [])
    more = {"error_code": error.error_code} if isinstance(error, troika.TaskFailed) else {}
    return {"error": {"code": code, "message": str(error), "retryable": retryable, "fields": fields, **more}}


def outcomes_of(results: Sequence[Any]) -> list[dict[str, Any]]:
    return [failure(each) if isinstance(each, Exception) else {"value": each.id} for each in results]


def status_of(end: object) -> Any:
    return failure(end)["error"]["code"] if isinstance(end, Exception) else "completed"


def as_texts(value: object) -> object:
    if isinstance(value, list):
        return list(map(as_texts, value))
    return f"0x{value.hex()}" if isinstance(value, bytes) else repr(value)


def filters_of(op: dict[str, Any]) -> Any:
    return {"page_size" if name == "limit" else name: value for name, value in op["filter"].items()}


def requests_of(op: dict[str, Any]) -> Iterable[troika.Request]:
    requests = map(request_of, op["requests"])
    return list(requests) if op.get("as_list") else requests


def files_of(op: dict[str, Any]) -> dict[str, bytes]:
    return {name: bytes.fromhex(content) for name, content in op["files"].items()}


def run(client: troika.Client, op: dict[str, Any]) -> Any:
    match op["do"]:
        case "submit":
            request = request_of(op["request"])
            return client.submit(op["circuit"], request.input, **request.options).id
        case "reuse":
            return [task.id for task in client.batch(op["circuit"], reused_inputs(op))]
        case "batch":
            try:
                return outcomes_of(client.batch(op["circuit"], requests_of(op)))
            except troika.BatchError as error:
                return outcomes_of(error.results)
        case "wait":
            result = client.task(op["id"]).wait(op["timeout_ms"] / 1000)
            result.save(op["path"])
            return result.public_inputs
        case "cancel":
            return client.task(op["id"]).cancel()
        case "retry":
            return client.task(op["id"]).retry()
        case "upload":
            return client.upload(op["path"])
        case "download":
            return client.download(op["file"], op["path"])
        case "call":
            return client.call(op["method"], op["path"], op.get("body"))
        case "list":
            return [task["task_id"] for task in client.list(**filters_of(op))]
        case "delete":
            return client.task(op["id"]).delete()
        case "wait_many":
            waits = client.wait_many(op["ids"], timeout=op["timeout_ms"] / 1000 if "timeout_ms" in op else None)
            seen = []
            try:
                for ended in waits:
                    seen.append({"id": ended.id, "status": ended.status})
                    waits.add(*op.pop("later", ()))
            except TimeoutError:
                return [*seen, "timeout"]
            return seen
        case "wait_each":
            with ThreadPoolExecutor(len(op["ids"])) as threads:
                futures = [threads.submit(client.task(id).wait) for id in op["ids"]]
            return [status_of(future.exception()) for future in futures]
        case "submit_new":
            request = request_of(op["request"])
            task = client.submit(op["circuit"], request.input, **request.options)
            return {"id": task.id, "existed": task.existed}
        case "upload_bytes":
            return client.upload(bytes.fromhex(op["hex"]))
        case "submit_upload":
            return client.submit(op["circuit"], files={"a": op["file"]}).id
        case "submit_bytes":
            return client.submit(op["circuit"], files=files_of(op), **op.get("request", {})).id
        case "read":
            return client.task(op["id"]).wait().read().hex()
        case "calldata":
            return as_texts(client.task(op["id"]).wait().calldata())
        case "stall_after":
            troika._channel.STALL_S = op["ms"] / 1000


async def run_async(client: troika.AsyncClient, op: dict[str, Any]) -> Any:
    match op["do"]:
        case "submit":
            request = request_of(op["request"])
            return (await client.submit(op["circuit"], request.input, **request.options)).id
        case "reuse":
            return [task.id for task in await client.batch(op["circuit"], reused_inputs(op))]
        case "batch":
            try:
                return outcomes_of(await client.batch(op["circuit"], requests_of(op)))
            except troika.BatchError as error:
                return outcomes_of(error.results)
        case "wait":
            result = await client.task(op["id"]).wait(op["timeout_ms"] / 1000)
            await result.save(op["path"])
            return result.public_inputs
        case "cancel":
            return await client.task(op["id"]).cancel()
        case "retry":
            return await client.task(op["id"]).retry()
        case "upload":
            return await client.upload(op["path"])
        case "download":
            return await client.download(op["file"], op["path"])
        case "call":
            return await client.call(op["method"], op["path"], op.get("body"))
        case "list":
            return [task["task_id"] async for task in client.list(**filters_of(op))]
        case "delete":
            return await client.task(op["id"]).delete()
        case "wait_many":
            waits = client.wait_many(op["ids"], timeout=op["timeout_ms"] / 1000 if "timeout_ms" in op else None)
            seen = []
            try:
                async for ended in waits:
                    seen.append({"id": ended.id, "status": ended.status})
                    waits.add(*op.pop("later", ()))
            except TimeoutError:
                return [*seen, "timeout"]
            return seen
        case "wait_each":
            ends = await asyncio.gather(*(client.task(id).wait() for id in op["ids"]), return_exceptions=True)
            return list(map(status_of, ends))
        case "submit_new":
            request = request_of(op["request"])
            task = await client.submit(op["circuit"], request.input, **request.options)
            return {"id": task.id, "existed": task.existed}
        case "upload_bytes":
            return await client.upload(bytes.fromhex(op["hex"]))
        case "submit_upload":
            return (await client.submit(op["circuit"], files={"a": op["file"]})).id
        case "submit_bytes":
            return (await client.submit(op["circuit"], files=files_of(op), **op.get("request", {}))).id
        case "read":
            result = await client.task(op["id"]).wait()
            return (await result.read()).hex()
        case "calldata":
            result = await client.task(op["id"]).wait()
            return as_texts(await result.calldata())
        case "stall_after":
            troika._channel.STALL_S = op["ms"] / 1000


def prove(job: troika.Job) -> None:
    print('{"error":"only a print"}', flush=True)
    subprocess.run(["sh", "-c", """cat; printf '{"exit":1}\\nhalf a line'"""], check=True)
    if not isinstance(job.input["n"], int):
        raise troika.NoProof("n must be a number")
    match job.input["do"]:
        case "panic":
            raise BaseException("it went wrong")
        case "error":
            raise ValueError("it went wrong")
        case "no-proof":
            raise troika.NoProof("it went wrong")
        case "machine":
            raise troika.MachineError("it went wrong")
        case "transient":
            raise troika.TransientError("it went wrong")
        case "copy":
            shutil.copyfile(job.file("trace"), job.output)
            return
        case "hold":
            job.progress(0.25)
            while not os.path.exists(job.input["until"]):
                time.sleep(0.02)
    key, files = job.artifacts["key"].read_text(), len(os.listdir(job.files))
    job.output.write_text(f"{os.getpid()} {job.task_id} {job.input['n']} {key} {files}")


async def main_async() -> None:
    client = None
    while line := await asyncio.to_thread(sys.stdin.readline):
        try:
            client = client or troika.AsyncClient.from_env(retry_for=int(sys.argv[1]) / 1000)
            op = json.loads(line)
            running = asyncio.create_task(run_async(client, op))
            watch_for_cancellation(op, running.get_loop().call_soon_threadsafe, running.cancel)
            answer = {"value": await running}
        except asyncio.CancelledError:
            answer = INTERRUPTED
        except Exception as error:
            answer = failure(error)
        print(json.dumps(answer), flush=True)


def main() -> None:
    if sys.argv[1] == "serve":
        print("loading", end="", flush=True)
        return troika.serve(prove)
    if os.environ.get("DRIVER_ASYNCIO"):
        return asyncio.run(main_async())
    client = None
    for line in sys.stdin:
        try:
            client = client or troika.Client.from_env(retry_for=int(sys.argv[1]) / 1000)
            op = json.loads(line)
            watch_for_cancellation(op, signal.pthread_kill, threading.get_ident(), signal.SIGINT)
            answer = {"value": run(client, op)}
        except KeyboardInterrupt:
            answer = INTERRUPTED
        except Exception as error:
            answer = failure(error)
        print(json.dumps(answer), flush=True)


main()
