import logging
import os
from urllib.parse import urlsplit

import sentry_sdk
import structlog
from sentry_sdk.integrations.logging import LoggingIntegration

SECRET_KEY = "only for tests"
ALLOWED_HOSTS = ["testserver"]
ROOT_URLCONF = "orders.views"
INSTALLED_APPS = ["django_celery_beat", "django_celery_results", "django_structlog", "orders"]
MIDDLEWARE = ["django_structlog.middlewares.RequestMiddleware"]
DEFAULT_AUTO_FIELD = "django.db.models.BigAutoField"
TIME_ZONE = "UTC"

_url = urlsplit(os.environ["DATABASE_URL"])
DATABASES = {
    "default": {
        "ENGINE": "django.db.backends.postgresql",
        "HOST": _url.hostname,
        "PORT": _url.port,
        "USER": _url.username,
        "NAME": _url.path[1:],
    }
}

CELERY_BROKER_URL = os.environ["BROKER_URL"]
CELERY_RESULT_BACKEND = "django-db"
CELERY_RESULT_EXTENDED = True
CELERY_TASK_TRACK_STARTED = True
CELERY_WORKER_LOST_WAIT = 1
CELERY_BEAT_SCHEDULER = "django_celery_beat.schedulers:DatabaseScheduler"

DJANGO_STRUCTLOG_CELERY_ENABLED = True
_PROCESSORS = [
    structlog.contextvars.merge_contextvars,
    structlog.stdlib.add_logger_name,
    structlog.stdlib.add_log_level,
]
LOGGING = {
    "version": 1,
    "disable_existing_loggers": False,
    "formatters": {
        "json": {
            "()": structlog.stdlib.ProcessorFormatter,
            "processor": structlog.processors.JSONRenderer(),
            "foreign_pre_chain": _PROCESSORS,
        }
    },
    "handlers": {
        "console": {"class": "logging.StreamHandler"},
        "file": {"class": "logging.FileHandler", "filename": "log.jsonl", "formatter": "json"},
    },
    "root": {"handlers": ["console", "file"], "level": "INFO"},
}
structlog.configure(
    processors=[*_PROCESSORS, structlog.stdlib.ProcessorFormatter.wrap_for_formatter],
    logger_factory=structlog.stdlib.LoggerFactory(),
)

if dsn := os.environ.get("SINK_DSN"):
    # The default before sentry-sdk 3: logged errors become events.
    _logs = LoggingIntegration(event_level=logging.ERROR)
    _timeout = int(os.environ["SINK_SHUTDOWN_TIMEOUT"])
    sentry_sdk.init(dsn=dsn, http_proxy="", release="1.0", shutdown_timeout=_timeout, integrations=[_logs])
