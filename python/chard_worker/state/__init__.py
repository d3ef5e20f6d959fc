"""Sessions, agent states, model weights and metrics in Redis, for tasks and clients. See docs/extras/sessions.md."""

from .._storage.values import NEVER, Versioned
from .client import State, current_agent_state, current_session
from .document import Document
from .errors import AlreadyExists, NotFound, StateError, Unavailable, VersionConflict
from .metric import Metric, MetricReading
from .routing import PartitionRouter
from .watch import Change, Watch
from .weights import Weights, WeightsInfo

__all__ = [
    "NEVER",
    "AlreadyExists",
    "Change",
    "Document",
    "Metric",
    "MetricReading",
    "NotFound",
    "PartitionRouter",
    "State",
    "StateError",
    "Unavailable",
    "VersionConflict",
    "Versioned",
    "Watch",
    "Weights",
    "WeightsInfo",
    "current_agent_state",
    "current_session",
]
