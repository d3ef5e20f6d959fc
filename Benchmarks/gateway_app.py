"""The baseline of gateway.py: a FastAPI endpoint that calls Celery's `send_task` and waits for the broker's confirm."""
from typing import Any

from celery import Celery
from fastapi import FastAPI
from pydantic import BaseModel

celery = Celery()
# The pool is as large as FastAPI's pool of threads, so that no request waits for a connection.
celery.conf.update(broker_transport_options={"confirm_publish": True}, broker_pool_limit=40, task_default_queue="bench")
app = FastAPI()


class TaskRequest(BaseModel):
    task: str
    args: list[Any] = []


@app.post("/v1/tasks", status_code=202)
def create(request: TaskRequest) -> dict[str, str]:
    # Otherwise Celery subscribes to each result, over a connection that threads cannot share.
    return {"id": celery.send_task(request.task, request.args, ignore_result=True).id}
