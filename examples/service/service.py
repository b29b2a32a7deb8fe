"""A web service that accepts proof requests and stores the results, surviving restarts of itself and the cluster."""

import asyncio
import json
import logging
import os
import sqlite3
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Any
from uuid import UUID

import troika
from fastapi import FastAPI, HTTPException
from pydantic import BaseModel

client = troika.AsyncClient.from_env(retry_for=10)
waits = client.wait_many(forever=True)
db = sqlite3.connect(os.environ.get("DATABASE", "proofs.db"), isolation_level=None)
db.execute("CREATE TABLE IF NOT EXISTS proofs (id TEXT PRIMARY KEY, status TEXT NOT NULL, result BLOB)")


async def collect() -> None:
    while True:
        try:
            waits.add(*(id for (id,) in db.execute("SELECT id FROM proofs WHERE status = 'open'")))
            async for ended in waits:
                status, result = str(ended.status), None
                try:
                    result = await ended.result().read() if status == "completed" else None
                except troika.Refused as error:
                    # If the cluster was restored without its files, the result is gone and retrying won't help.
                    if error.code != "file-lost":
                        raise
                    status = "lost"
                db.execute("UPDATE proofs SET status = ?, result = ? WHERE id = ?", (status, result, ended.id))
        except Exception:
            # `wait_many` already retries through outages. This handles errors such as a revoked token or a full disk.
            logging.exception("collecting results failed; retrying")
            await asyncio.sleep(5)


@asynccontextmanager
async def lifespan(app: FastAPI) -> AsyncIterator[None]:
    collector = asyncio.create_task(collect())
    yield
    collector.cancel()


app = FastAPI(lifespan=lifespan)


class Order(BaseModel):
    name: str
    preimage: tuple[str, str]


@app.post("/proofs", status_code=202)
async def order_proof(order: Order) -> dict[str, str]:
    """Submits a task. Callers can safely retry, because the cluster deduplicates identical tasks."""
    try:
        task = await client.submit("preimage", {"preimage": order.preimage}, name=order.name)
    except troika.Error as error:
        raise HTTPException(422 if error.status in (400, 422) else 503, error.code) from error
    # Reopen an existing row, because a task that failed earlier may have been retried since.
    reopen = "ON CONFLICT (id) DO UPDATE SET status = 'open' WHERE status != 'completed'"
    db.execute(f"INSERT INTO proofs VALUES (?, 'open', NULL) {reopen}", (task.id,))
    waits.add(task)
    return {"id": task.id}


@app.get("/proofs/{id}")
async def get_proof(id: UUID) -> dict[str, Any]:
    row = db.execute("SELECT status, result FROM proofs WHERE id = ?", (str(id),)).fetchone()
    if row is None:
        raise HTTPException(404, "there is no such proof")
    status, result = row
    return {"status": status, "result": result and json.loads(result)}
