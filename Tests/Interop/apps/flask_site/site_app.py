"""The application factory and task class of Flask's guide "Background Tasks with Celery"."""

import os

from celery import Celery, Task, shared_task
from flask import Flask, current_app, g, render_template_string, request


def celery_init_app(app):
    class FlaskTask(Task):
        def __call__(self, *args, **kwargs):
            with app.app_context():
                return self.run(*args, **kwargs)

    celery_app = Celery(app.name, task_cls=FlaskTask)
    celery_app.config_from_object(app.config["CELERY"])
    celery_app.set_default()
    app.extensions["celery"] = celery_app
    return celery_app


def create_app():
    app = Flask(__name__)
    app.config.from_mapping(
        GREETING="Hello",
        CELERY={
            "broker_url": os.environ["BROKER_URL"],
            "result_backend": os.environ["REDIS_URL"],
            "task_ignore_result": True,
        },
    )
    celery_init_app(app)

    @app.post("/<name>")
    def start(name):
        return {"id": app.extensions["celery"].tasks[f"site_app.{name}"].delay(*request.json).id}

    return app


@shared_task(ignore_result=False)
def greet(name):
    g.names = [*g.get("names", []), name]
    return render_template_string("{{ config.GREETING }}, {{ g.names | join(' and ') }}!")


@shared_task(bind=True, ignore_result=False)
def retried(self):
    if not self.request.retries:
        raise self.retry(countdown=0)
    return current_app.name, self.request.retries


@shared_task(ignore_result=False)
def setting(name):
    return current_app.config[name]


@shared_task
def forgotten():
    return "not stored"


flask_app = create_app()
celery_app = flask_app.extensions["celery"]
