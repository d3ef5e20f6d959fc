"""An hour of an autoscaler's events, for the tests of the monitor's page."""
import math
import time

from .autoscalers import decision, service, status
from .event_sender import EventSender
from .monitor import Monitor

INFERENCE = "chard_worker-inference"
TRAINING = "chard_worker-training"
REFUSED = "the engine refused: no such service"


def last() -> dict[str, object]:
    """The newest status: one service is at its maximum, and the other is growing."""
    metrics = {"queue_length": 240, "cpu": 71.0, "memory": 64.2, "oldest_message": 3.2, "arrival_rate": 18.2}
    reason = "240 messages wait, more than 200; it may have no more"
    return status(service(INFERENCE, 6, 3, 6, running=5, cooldown=42, reason=reason, metrics=metrics),
                  service(TRAINING, 1, 0, 2, wanted=2))


def report_an_hour(sender: EventSender, monitor: Monitor) -> None:
    """Sends the leader's statuses, three decisions and a standby's status, and waits until the monitor has them."""
    now = time.time()
    for second in range(3500, 0, -30):
        wave = math.sin(second / 500)
        inference = service(INFERENCE, 3 + round(3 * wave**2), 3, 6, metrics={"queue_length": 80 * abs(wave)})
        sender.send(status(inference, service(TRAINING, 1, 0, 2), timestamp=now - second))
    sender.send(decision(INFERENCE, 3, 6, timestamp=now - 900))
    sender.send(decision(TRAINING, 1, 2, timestamp=now - 300, applied=False, error=REFUSED, rule="cpu",
                         reason="CPU is at 88 %, more than 80 %"))
    sender.send(decision(INFERENCE, 6, 5, timestamp=now - 60, applied=False, rule="queue_length",
                         reason="12 messages wait, fewer than 50, but it was changed 3 min ago"))
    sender.send(status(hostname="autoscaler@two", leader=False))
    sender.send(last())
    monitor.eventually("/autoscaler", lambda answer: REFUSED in answer.text and "2 desired" in answer.text)
    monitor.eventually("/", lambda answer: 'href="/autoscaler"' in answer.text, what="the entry in the menu")
