"""Tells a bad input from other failures, without reading a message."""

import asyncio
import pickle

import troika
from troika import Status

client = troika.Client.from_env()
task = client.submit("python", {"n": 15, "do": "no-proof"})
try:
    task.wait()
except troika.TaskFailed as error:
    print("wait:", error.code == Status.FAILED, error.error_code, pickle.loads(pickle.dumps(error)).error_code)
print("get:", task.get()["error_code"])

proved = client.submit("echo", {"python-triage": 1})
for each in proved, "missing":
    for ended in client.wait_many([each]):
        match ended.status:
            case Status.COMPLETED | Status.NOT_FOUND:
                print("many:", ended.status, ended.error_code)


async def wait_asynchronously() -> None:
    async for ended in troika.AsyncClient.from_env().wait_many([task.id]):
        print("asyncio:", ended.status, ended.error_code)


asyncio.run(wait_asynchronously())
print(f"constant: {Status.CANCELLED}")
