"""`chard -A` follows a password change in the files that CELERY_BROKER_URL_FILE and CELERY_RESULT_BACKEND_FILE name.

The servers keep the worker's own connections open, so only a child's new connection would be refused.
"""

import re
import uuid

import pytest
from support.python_apps import WAIT

pytestmark = pytest.mark.chard

APP = """
    @app.task(name="outer")
    def outer():
        app.backend.client.ping()
        return add.delay(1, 2).id
"""


@pytest.fixture
def broker_login(management, vhost):
    name = f"user-{uuid.uuid4().hex[:8]}"

    def set_password(password):
        management.call("PUT", f"/users/{name}", {"password": password, "tags": ""})
        permissions = {"configure": ".*", "write": ".*", "read": ".*"}
        management.call("PUT", f"/permissions/{vhost.rsplit('/', 1)[1]}/{name}", permissions)
        return re.sub("//.*?@", f"//{name}:{password}@", vhost)

    yield set_password
    management.call("DELETE", f"/users/{name}")


@pytest.fixture
def redis_login(redis, backend_url):
    name = f"user-{uuid.uuid4().hex[:8]}"

    def set_password(password):
        redis.execute_command("ACL", "SETUSER", name, "on", "resetpass", f">{password}", "~*", "&*", "+@all")
        return backend_url.replace("//", f"//{name}:{password}@")

    yield set_password
    redis.acl_deluser(name)


@pytest.mark.parametrize(
    ("variable", "login"),
    [
        ("CELERY_BROKER_URL_FILE", "broker_login"),
        ("CELERY_RESULT_BACKEND_FILE", "redis_login"),
    ],
)
def test_the_worker_restarts_with_the_new_password(proj, request, variable, login):
    set_password = request.getfixturevalue(login)
    file = proj.folder / "secret"
    file.write_text(set_password("first-secret"))
    worker = proj.write(APP).start("-c", "1", **{variable: str(file)})

    file.write_text(set_password("second-secret"))
    worker.wait_for_log("restarting with the new value", WAIT)
    worker.wait_for_log(" ready.", WAIT, count=2)
    assert proj.client.AsyncResult(proj.call("outer")).get(timeout=WAIT) == 3
    assert "-secret" not in worker.log()
    worker.stop(WAIT)
