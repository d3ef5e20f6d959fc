"""What the manual promises, as functions of a ledger. Each yields the broken promises of one case."""

import itertools
from collections import Counter

from .record import FINAL
from .steps import PARTS

DEBOUNCE = 1
#: A throttle allows one start in this many seconds.
PERIOD = 0.5
#: A slot lasts 10 s without Redis, counted from its last renewal and until the worker has reconnected.
SAFE_OUTAGE = 3


class Subject:
    """One case of a run, and its part of the ledger."""

    def __init__(self, run, case, ledger):
        self.run = run
        self.case = case
        self.ledger = ledger
        self.accident = run.row(run.accident)
        self.sender = run.row(case.sender)
        self.features = [run.row(name) for name in (*case.features, *run.features)]
        self.executions = ledger.executions(case.key)
        # A message that is on its way to a holding or delay queue during the accident can end up in both places.
        self.may_be_copied = self.accident.repeats and any(feature.moves for feature in self.features)
        # In the solo pool, a hard time limit kills the process, in which async tasks run too.
        self.is_bystander = run.pool == "solo" and "async" in case.features and run.has("time-limit")
        # A time limit can hit the third task while it stores its success or sends its successor.
        self.decided_tags = case.tags[:-1] if case.ending == "time-limit" else case.tags
        self.shares_results = any(feature.shares_results for feature in self.features) and not self.sender.is_workflow
        # After the accident, a redelivered message can be dropped as a duplicate although it has run.
        self.may_be_overruled = self.accident.repeats and self.shares_results
        self.on_chard = [one for one in self.executions if one.is_on_chard]

    def problems(self):
        own = [rule for feature in self.features for rule in feature.rules]
        return [problem for rule in (*GENERAL, *own) for problem in rule(self)]

    def unfinished(self):
        """The tags of the tasks whose sender is still waiting."""
        return [tag for tag in self.case.tags if not self._has_finished(tag)]

    def _has_finished(self, tag):
        outcome = self.ledger.last("outcome", tag)
        if outcome is None or any(state not in FINAL for state in getattr(outcome, "others", [])):
            return False
        if outcome.state not in FINAL:
            return outcome.state == self.expected(tag)[0] and self.has_ended(tag)
        has_successor = self.case.sender == "chord" or self.case.sender == "chain" and outcome.state == "SUCCESS"
        return not has_successor or outcome.successor in FINAL

    def unhindered(self):
        """The tags of the tasks that a full server must not delay."""
        if not (self.accident.pressure and self.case.sends_nothing and self.case in self.run.held):
            return []
        # A session is the app's own data, which a full Redis refuses.
        if self.accident.pressure == "redis" and "session" in self.case.features:
            return []
        # The later tasks may be paused, or prefetched behind a task that sends.
        may_queue = self.run.pool == "solo" or self.run.neighbour == "beside-celery" and self.case.queue == "shared"
        return self.case.tags[:1] if may_queue or "pause" in self.case.features else self.case.tags

    def ending(self, tag):
        return self.run.row(self.case.ending_of(tag))

    def expected(self, tag):
        ending = self.ending(tag)
        return self.sender.states.get(ending.state, ending.state), ending.text.format(tag)

    def has_ended(self, tag):
        return any(one.line("end") for one in self.ledger.executions(tag))

    def may_repeat(self, execution):
        """Whether the manual allows the message of this execution to start again."""
        recovered = self.ledger.last("recovered")
        was_hit = recovered is None or execution.start.number < recovered.number
        is_stopped = "leased" in self.case.features and self.run.accident in ("hup", "warm-shutdown")
        return bool(was_hit and (self.accident.repeats or is_stopped) or self.is_bystander or execution.line("requeue"))

    def may_be_new_message(self, execution):
        """Whether it can be a second message after a finished one, which shares no checkpoint or writes with that."""
        start = execution.start
        earlier = [one for one in self.ledger.executions(start.tag) if one.start.number < start.number]
        has_finished = any(one.start.attempt == start.attempt and one.line("end") for one in earlier)
        # Each delivery of a message sends its own retry.
        return has_finished and (self.may_be_copied or self.accident.repeats and start.attempt > 0)

    def overlaps(self):
        """Executions on Chard workers whose code ran at the same time. A killed one has run until the accident."""
        accident = self.ledger.last("accident")
        recovered = self.ledger.last("recovered")
        if self.accident.server == "redis" and recovered.at - accident.at > SAFE_OUTAGE:
            candidates = [
                one for one in self.on_chard if not one.start.number < recovered.number < one.lines[-1].number
            ]
        else:
            candidates = self.on_chard
        for earlier, later in itertools.combinations(candidates, 2):
            is_killed = not earlier.line("stop") and self.case.ending != "time-limit" and not self.is_bystander
            if later.start.number < max(earlier.lines[-1].number, accident.number if is_killed else 0):
                yield earlier, later


def _is(outcome, state, text):
    return outcome.state == state and text in outcome.text


def ends_with_a_true_result(it):
    for tag in it.case.tags:
        outcome = it.ledger.last("outcome", tag)
        if tag in it.unfinished():
            yield f"{tag} has not finished: {outcome}"
            continue
        sources = [other for other in it.case.tags if it.has_ended(other)]
        allowed = [it.expected(tag)] if tag in sources else []
        if it.shares_results:
            others = [other for other in sources if other != tag]
            allowed += [it.expected(other) for other in others]
            allowed += [("REVOKED", "") for other in others if not it.ending(other).is_shared]
        if it.case.ending == "time-limit":
            # The limit belongs to the task, so it also applies to the third, and before the gate has opened.
            allowed.append(it.expected(it.case.tags[0]))
        if not any(_is(outcome, *one) for one in allowed):
            yield f"{tag} has ended with {outcome.state} {outcome.text}, but only these are possible: {allowed}"


def ends_once(it):
    for tag in it.decided_tags:
        states = [line.state for line in it.ledger.find("outcome", tag) if line.state != "UNAVAILABLE"]
        final = list(itertools.dropwhile(lambda state: state not in FINAL, states))
        ran_again = len(it.ledger.executions(tag)) > 1 and it.accident.repeats or it.may_be_overruled
        if len(set(final)) > 1 and (final[0] == "SUCCESS" or not ran_again):
            yield f"the final state of {tag} has changed: {final}"


def starts_once(it):
    for tag in it.case.tags:
        executions = it.ledger.executions(tag)
        for attempt, starts in Counter(one.start.attempt for one in executions).items():
            # Each copy of a message may send its own retry.
            excuses = sum(it.may_repeat(one) for one in executions if one.start.attempt <= attempt)
            if attempt > (it.case.ending_of(tag) == "retry"):
                yield f"{tag} has started attempt {attempt}"
            elif starts > 1 + excuses + it.may_be_copied:
                yield f"{tag} has started {starts} times"


def no_effect_is_lost(it):
    for tag in filter(it.has_ended, it.case.tags):
        effects = it.ledger.find("effect", it.case.key if "once" in it.case.features else tag)
        if lost := set(PARTS) - {line.part for line in effects}:
            yield f"{tag} has ended without the parts {sorted(lost)}"


def workflow_continues(it):
    for tag in it.decided_tags:
        outcome = it.ledger.last("outcome", tag)
        calls = it.ledger.find("successor", tag)
        if not hasattr(outcome, "successor"):
            continue
        if outcome.state != "SUCCESS":
            if calls or outcome.successor == "SUCCESS":
                yield f"the successor of {tag} has run after {outcome.state}"
        elif not calls:
            # The manual: "As under Celery, a Redis restart can fail a chord."
            if (it.case.sender, it.accident.server, outcome.successor) != ("chord", "redis", "FAILURE"):
                yield f"the successor of {tag} has not run"
        elif len(calls) > 1 and not it.accident.repeats:
            yield f"the successor of {tag} has run {len(calls)} times"
        elif any(it.expected(tag)[1] not in str(call.value) for call in calls):
            yield f"the successor of {tag} got another result"


def only_rejected_tasks_are_dead_letters(it):
    dead = {line.tag for line in it.ledger.find("dead", it.case.key)}
    rejecting = [one for one in it.executions if one.line("end") and it.case.ending_of(one.start.tag) == "reject"]
    for tag in dead - {one.start.tag for one in rejecting}:
        yield f"{tag} is a dead letter"
    # Celery's worker discards a rejected message.
    discarded = {one.start.tag for one in rejecting if not one.is_on_chard}
    discarded |= {one.start.tag for one in rejecting if it.may_be_overruled and it.may_repeat(one)}
    for tag in {one.start.tag for one in rejecting} - discarded - dead:
        yield f"{tag} was rejected, but is not a dead letter"


def runs_under_pressure(it):
    for line in it.ledger.find("stalled", it.case.key):
        yield f"{line.tag} sends nothing, but has not finished while the server was full"


GENERAL = (
    ends_with_a_true_result,
    ends_once,
    starts_once,
    no_effect_is_lost,
    workflow_continues,
    only_rejected_tasks_are_dead_letters,
    runs_under_pressure,
)


# The rules of single features. Celery's worker knows no limits, duplicates or pauses.


def one_at_a_time(it):
    for earlier, later in it.overlaps():
        yield f"{later.start.tag} has started while {earlier.start.tag} was running"


def throttled(it):
    """Counts from the first message, because a busy machine can delay a start that the throttle has allowed."""
    first = it.ledger.last("sending", it.case.tags[0])
    for earlier, one in enumerate(it.on_chard if it.accident.server != "redis" else ()):
        if one.start.at < first.at + earlier * PERIOD:
            yield f"{one.start.tag} has started too soon after {earlier} others"


def duplicates_do_not_overlap(it):
    for earlier, later in it.overlaps() if not it.sender.is_workflow else ():
        # A retry may overtake the release of the attempt before it.
        if (earlier.start.tag, earlier.start.attempt + 1) != (later.start.tag, later.start.attempt):
            yield f"{later.start.tag} has started while its duplicate {earlier.start.tag} was running"


def debounced(it):
    for tag in it.case.tags if not it.sender.is_workflow else ():
        sending = it.ledger.last("sending", tag)
        if any(one.start.at < sending.at + DEBOUNCE * 0.9 for one in it.ledger.executions(tag) if one.is_on_chard):
            yield f"{tag} has started before its wait was over"
        # With `unique`, the manual says that an update during a run is dropped.
        if "unique" not in it.case.features and all(one.start.number < sending.number for one in it.executions):
            yield f"nothing has started since {tag} was sent"


def paused(it):
    resuming = it.ledger.last("resuming")
    for one in it.on_chard:
        if one.start.tag != it.case.tags[0] and (resuming is None or one.start.number < resuming.number):
            yield f"{one.start.tag} has started during its pause"


def resumes(it):
    for saved in it.ledger.find("checkpoint", it.case.key):
        for one in it.ledger.executions(saved.tag):
            is_later = one.start.number > saved.number and not it.may_be_new_message(one)
            if is_later and any(line.event == "effect" and line.part <= saved.part for line in one.lines):
                yield f"{saved.tag} has repeated work from before its checkpoint {saved.part}"


def no_effect_twice(it):
    for part, count in Counter(line.part for line in it.ledger.find("effect", it.case.key)).items():
        if count > 1:
            yield f"part {part} has taken effect {count} times"


def session_has_each_write(it):
    stored = Counter(tuple(write[:3]) for write in it.ledger.last("session", it.case.key).writes)
    for one in it.executions:
        for line in one.lines:
            if line.event == "effect" and (write := (line.tag, one.start.attempt, line.part)) not in stored:
                yield f"the session has lost the write {write}"
    for write, count in stored.items():
        tag, attempt, _ = write
        if count > 1 + sum(
            it.may_be_new_message(one) for one in it.ledger.executions(tag) if one.start.attempt == attempt
        ):
            yield f"the session has the write {write} {count} times"


def in_order(it):
    for earlier, later in it.overlaps():
        # A worker that has lost its connection may still be running the task when it is delivered again.
        if not (it.accident.server == "broker" and it.may_repeat(earlier)):
            yield f"{later.start.tag} has started while {earlier.start.tag} was running"
    for earlier, later in itertools.combinations(it.case.tags, 2) if it.sender.keeps_order else ():
        first = next((one for one in it.executions if one.start.tag == later), None)
        retries = [one for one in it.executions if one.start.tag == earlier and one.start.attempt > 0]
        if first and retries and first.start.number < retries[0].start.number:
            yield f"{later} has overtaken the retry of {earlier}"
    first_attempts = [one for one in it.executions if one.start.attempt == 0]
    for earlier, later in itertools.combinations(it.case.tags, 2) if it.sender.keeps_order else ():
        ends = [
            one for one in first_attempts if one.start.tag == earlier and one.line("end") and not one.line("requeue")
        ]
        starts = [one for one in first_attempts if one.start.tag == later]
        if ends and starts and starts[0].start.number < ends[0].start.number:
            yield f"{later} has overtaken {earlier}"


def nothing_readable(it):
    for line in it.ledger.find("readable"):
        yield f"{line.place} is not encrypted"


def report(run, ledger):
    """All broken promises of a run, each with its row and its lines. Empty if there are none."""
    parts = [f"still held at the end: {line.what}" for line in ledger.find("left")]
    for case in run.cases:
        if problems := Subject(run, case, ledger).problems():
            parts.append(
                "\n".join([f"case {case}", *(f"  ! {problem}" for problem in problems), ledger.excerpt(case.key)])
            )
    return "\n\n".join(parts)
