"""A support agent that answers from a tenant's documents, calls a task as a tool, and remembers the conversation.

    python Examples/celery_client/agent.py ["QUESTION" ...]

It needs a worker on queues.yaml. CHAT_MODEL names a model that supports tools, such as qwen3. The default is the
stand-in of `make run`, which calls the tool and then answers with random words.
"""
import json
import os
import sys
import uuid

from celery_app import app

MODEL = os.environ.get("CHAT_MODEL", "chard-test")
TENANT = 4242
MAX_STEPS = 4
DOCUMENTS = {
    "returns": "Customers can return any item within 30 days for a full refund.",
    "shipping": "Orders ship within two working days, and delivery takes another three.",
}
TOOLS = [{
    "type": "function",
    "function": {
        "name": "find_order",
        "description": "Returns the status of an order.",
        "parameters": {"type": "object", "properties": {"number": {"type": "integer"}}, "required": ["number"]},
    },
}]


def run(task: str, **arguments: object) -> dict:
    return app.send_task(task, kwargs=arguments).get(timeout=300)


def load_sample_data() -> None:
    documents = [{"id": name, "text": text} for name, text in DOCUMENTS.items()]
    run("data.processing.index", tenant_id=TENANT, collection="policies", documents=documents)
    order = {"agent_id": str(uuid.uuid4()), "data": {"order": 1, "status": "shipped on Monday"}}
    run("data.processing.ingest", tenant_id=TENANT, rows=[order])


def call_tool(name: str, arguments: dict) -> str:
    """A model's output is untrusted input: check it, and never let it choose the task or the tenant."""
    number = arguments.get("number")
    if name != "find_order" or type(number) is not int:
        return "Error: the only tool is find_order, and its argument number must be an integer."
    rows = run("data.processing.query", tenant_id=TENANT, contains={"order": number}, limit=1)["rows"]
    return json.dumps(rows[0]["data"]) if rows else "There is no such order."


def answer(session_id: str, question: str) -> str:
    matches = run("data.processing.search", tenant_id=TENANT, collection="policies", text=question, limit=1)["matches"]
    sources = "\n".join(match["document"] for match in matches)
    # The session holds the earlier messages. Instructions that never change keep the server's prompt cache valid.
    messages = [
        {"role": "system", "content": "You are a support agent. Answer briefly from the documents and tools."},
        {"role": "user", "content": f"Documents:\n{sources}\n\nQuestion: {question}"},
    ]
    for _ in range(MAX_STEPS):
        reply = run("ai.inference.chat", model=MODEL, session_id=session_id, messages=messages, tools=TOOLS,
                    options={"temperature": 0})["message"]
        if "tool_calls" not in reply:
            return reply["content"]
        messages = []
        for call in reply["tool_calls"]:
            result = call_tool(call["function"]["name"], call["function"]["arguments"])
            print(f"  Tool: {call['function']['name']}({call['function']['arguments']}) returned {result}")
            messages.append({"role": "tool", "tool_call_id": call["id"], "content": result})
    raise RuntimeError(f"the model still calls tools after {MAX_STEPS} steps")


if __name__ == "__main__":
    load_sample_data()
    session = f"support-{uuid.uuid4()}"
    for asked in sys.argv[1:] or ["Has order 1 shipped?", "Can I return it?"]:
        print(f"You: {asked}")
        print(f"Agent: {answer(session, asked)}")
