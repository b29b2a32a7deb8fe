"""Runs the operations of ../driver.ts with the Python client. With the argument `serve`, it is a prover."""

import json
import os
import shutil
import subprocess
import sys
import time
from datetime import datetime
from typing import Any

import troika


def request_of(given: dict[str, Any]) -> troika.Request:
    if "deadline" in given:
        given["deadline"] = datetime.fromisoformat(given["deadline"].replace("Z", "+00:00"))
    return troika.Request(json.loads(given.pop("input", "null")), **given)


def failure(error: Exception) -> dict[str, Any]:
    code = error.code if isinstance(error, troika.Error) else "timeout" if isinstance(error, TimeoutError) else "local"
    return {"error": {"code": code, "message": str(error), "retryable": getattr(error, "retryable", False)}}


def run(client: troika.Client, op: dict[str, Any]) -> Any:
    match op["do"]:
        case "submit":
            request = request_of(op["request"])
            return client.submit(op["circuit"], request.input, **request.options).id
        case "batch":
            try:
                return [{"value": task.id} for task in client.batch(op["circuit"], map(request_of, op["requests"]))]
            except troika.BatchError as error:
                return [failure(each) if isinstance(each, Exception) else {"value": each.id} for each in error.results]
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


def main() -> None:
    if sys.argv[1] == "serve":
        print("loading", end="", flush=True)
        return troika.serve(prove)
    client = None
    for line in sys.stdin:
        try:
            client = client or troika.Client.from_env(retry_for=int(sys.argv[1]) / 1000)
            answer = {"value": run(client, json.loads(line))}
        except Exception as error:
            answer = failure(error)
        print(json.dumps(answer), flush=True)


main()
