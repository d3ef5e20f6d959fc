"""As in the guides of Celery, django-structlog and OpenTelemetry."""

import logging.config
import os

from celery import Celery, signals
from django.conf import settings
from django_structlog.celery.steps import DjangoStructLogInitStep

from . import tracing

os.environ.setdefault("DJANGO_SETTINGS_MODULE", "mysite.settings")

app = Celery("mysite")
app.config_from_object("django.conf:settings", namespace="CELERY")
app.steps["worker"].add(DjangoStructLogInitStep)
app.autodiscover_tasks()


@signals.setup_logging.connect
def set_up_logging(**_):
    logging.config.dictConfig(settings.LOGGING)


@signals.worker_process_init.connect
def set_up_tracing(**_):
    tracing.start()
