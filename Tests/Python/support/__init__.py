"""What the unit tests of `chard_worker` share."""

from pathlib import Path

import celery

ROOT = Path(__file__).resolve().parents[3]
CELERY = tuple(celery.version_info[:2])
#: The most seconds to wait for another thread or process.
WAIT = 20
