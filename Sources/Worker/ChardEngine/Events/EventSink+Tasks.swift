import CeleryProtocol
import ChardIO
import Logging
import OrderedCollections
import Synchronization

/// What the pipeline tells, by the names that it has for things. Called by runners; nothing here waits.
extension EventSink {
    /// - Parameter queue: The name of the queue that it came from.
    func received(_ message: TaskMessage, from queue: String) {
        guard isEnabled else { return }
        guard keys == nil, message.shadow == nil, EventFormat.isUsual(message), message.hasPrintedArguments else {
            return add(message.id, .received(TaskEvent.Description(message, from: queue))) {
                message.writeRealName(into: &$0)
            }
        }
        append { $0.writeReceived(message, queue: queue, clock: $1, now: $2, into: &$3) }
    }

    /// Emits `task-received` for a task that has to wait in this worker, unless monitors know of it.
    func announce(_ run: TaskRun) {
        guard isEnabled, run.known.rules.sendsEvents, !run.delivery.isAnnounced, run.message.isNewToMonitors else { return }
        run.state.withLock { $0.passed.isAnnounced = true }
        received(run.message, from: run.delivery.lane.queue.name)
    }

    /// The task was accepted: counts it, and tells, also that it was received, unless monitors know.
    func started(_ run: TaskRun, traceID: @autoclosure () -> String?) {
        run.known.task.acceptedCount.add(1, ordering: .relaxed)
        guard isEnabled, run.known.rules.sendsEvents else { return }
        let (message, queue) = (run.message, run.delivery.lane.queue.name)
        // Received when it was put off, perhaps by another worker and long ago: who has not heard that learns here what it is.
        let wasPutOff = message.isTold && (message.eta != nil || message.retries == 0)
        if !run.delivery.isAnnounced || message.awaitedServer != nil, !wasPutOff { received(message, from: queue) }
        let waited = QueueTime.seconds(of: message, now: WallClock.microseconds)
        add(
            message.id,
            .started(traceID: traceID()),
            about: wasPutOff ? TaskEvent.Description(message, from: queue) : nil
        ) { bytes in
            if wasPutOff { message.writeRealName(into: &bytes) }
            guard let waited else { return }
            bytes.append(contentsOf: #", "queue_time": "#.utf8)
            JSONWriter.write(.double(waited), into: &bytes)
        }
        // It may be lost or revoked, and retried again.
        if message.header(TaskContext.originalHeader) != nil { reportOptions(of: message, run: nil) }
    }

    /// Adds the event that ends a run, with what the run has used. Monitors sum that up, so only one event may have it.
    private func end(_ run: TaskRun, _ event: @autoclosure () -> TaskEvent) {
        let (measurement, child) =
            run.known.rules.isPython ? run.state.withLock { ($0.measurement.take(), $0.child) } : (nil, nil)
        add(run.message.id, event()) { measurement?.writeFields(child: child, into: &$0) }
    }

    /// - Parameter result: The value as JSON.
    func succeeded(_ run: TaskRun, result: [UInt8]) {
        let runtime = Double(run.elapsed(at: .now)) / 1e9
        end(run, .succeeded(result: PythonRepr.repr(json: result), runtime: runtime))
    }

    func failed(_ run: TaskRun, _ exception: ExceptionRecord, traceback: String) {
        end(run, .failed(exception: exception.pythonRepr, traceback: traceback))
        reportOptions(of: run.message, run: run)
    }

    /// - Parameter exception: Why it is tried again; nil where the task did not say.
    func retried(_ run: TaskRun, _ exception: ExceptionRecord?, traceback: String) {
        end(run, .retried(exception: exception?.pythonRepr ?? "None", traceback: traceback))
    }

    /// - Parameter signum: The number or name of the signal that ended it.
    func revoked(_ id: String, terminated: Bool, signum: CeleryValue = .null, expired: Bool) {
        add(id, .revoked(terminated: terminated, signum: signum, expired: expired))
    }

    func rejected(_ run: TaskRun, requeue: Bool) {
        end(run, .rejected(requeue: requeue))
    }

    /// The task was ended because the connection was lost.
    func cancelled(_ run: TaskRun) { add(run.message.id, .cancelled) }

    /// How many lines of a run, and bytes of a line, monitors are told of; the log has all.
    private static let (mostLines, longestLine) = (200, 2000)

    /// It begins with none of Celery's groups: whoever reads those takes any `task-…` for a state of the task.
    private static let logLine = "log-line"

    /// What a child process tells, which does not know whether task events are on.
    func passOn(_ type: String, _ fields: CeleryMap) {
        if type != Self.logLine || isEnabled { add(type, fields) }
    }

    /// A line that the task has logged.
    func logged(_ run: TaskRun, _ level: Logger.Level, _ text: String) {
        guard isEnabled || isRelayed else { return }
        let count = run.linesTold.add(1, ordering: .relaxed).newValue
        guard count <= Self.mostLines else { return }
        let isLast = count == Self.mostLines
        let line = isLast ? "Further log lines are only in the worker's log." : text
        add(
            Self.logLine,
            [
                "uuid": .string(run.message.id), "level": .string(CeleryLogHandler.name(of: level)),
                "attempt": .int(run.message.retries),
                "message": .string(line.utf8.count > Self.longestLine ? line.prefix(Self.longestLine / 4) + "…" : line),
            ]
        )
    }

    /// What a run's end means to monitors.
    func ended(_ run: TaskRun, _ outcome: Outcome) {
        guard isEnabled, run.known.rules.sendsEvents else { return }
        switch outcome {
        case .crashed: rejected(run, requeue: true)
        case .succeeded(let result): succeeded(run, result: result)
        case .failed(let exception, let traceback): failed(run, exception, traceback: traceback)
        case .retry(_, let exception, let traceback): retried(run, exception, traceback: traceback)
        case .rejected(let rejected):
            if !rejected.requeue {
                failed(run, .reject(reason: rejected.reason, requeue: false), traceback: "")
            }
            self.rejected(run, requeue: rejected.requeue)
        case .revoked(reason: "expired"): end(run, .revoked(terminated: false, signum: .null, expired: true))
        case .revoked:
            let stop = run.state.withLock { $0.stop }
            let signal: CeleryValue = if case .terminated(let number) = stop { .int(Int(number)) } else { .null }
            end(run, .revoked(terminated: true, signum: signal, expired: false))
        case .cancelled: cancelled(run)
        case .ignored, .replaced: endedSilently(run)
        case .interrupted where run.known.rules.delivery == .atMostOnce:
            failed(run, .workerLost(Outcome.interruptionText), traceback: "")
        case .interrupted, .notStarted: break
        }
    }

    /// The same, with the text of a runner that has recorded the outcome.
    func ended(_ run: TaskRun, _ report: RunReport) {
        guard isEnabled, run.known.rules.sendsEvents else { return }
        guard let record = report.record, !report.outcome.returnsMessage else { return ended(run, report.outcome) }
        switch report.outcome {
        case .succeeded: end(run, .succeeded(result: record.text, runtime: Double(run.elapsed(at: .now)) / 1e9))
        case .retry: end(run, .retried(exception: record.text, traceback: record.traceback))
        case .failed, .rejected:
            end(run, .failed(exception: record.text, traceback: record.traceback))
            reportOptions(of: run.message, run: run)
        default: ended(run, report.outcome)
        }
        if let reason = record.deadLetter, reason != .workerLost { rejected(run, requeue: false) }
    }

    /// A message that is not run. Of those that can't be read nothing is told, as by Celery.
    ///
    /// No event before tells what it is, so this one does.
    func turnedAway(_ refusal: Admission.Refusal, from queue: String) {
        guard isEnabled, let sender = refusal.sender else { return }
        let event: TaskEvent
        switch refusal.reason {
        case nil: event = .revoked(terminated: false, signum: .null, expired: refusal.revoked == .expired)
        case .unknownTask:
            // Not the exception's own repr (celery/worker/consumer/consumer.py, on_unknown_task).
            let name = PythonRepr.full(sender.exception.message.first ?? "")
            event = .failed(exception: "NotRegistered(\(name))", traceback: nil)
        case .maxDeliveries, .workerLost: event = .failed(exception: sender.exception.pythonRepr, traceback: "")
        case .undecodable, .contentDisallowed, .invalid, .rejected, .signature, .replay, .tooOld: return
        }
        add(sender.id, event, about: refusal.message.map { TaskEvent.Description($0, from: queue) }) {
            refusal.message?.writeRealName(into: &$0)
        }
        if let message = refusal.message { reportOptions(of: message, run: nil) }
    }
}

extension TaskEvent.Description {
    /// - Parameter queue: The name of the queue that it came from.
    init(_ message: TaskMessage, from queue: String) {
        let printed = message.printedArguments
        self.init(
            name: message.name,
            args: printed.args,
            kwargs: printed.kwargs,
            rootID: message.rootID,
            parentID: message.parentID,
            retries: message.retries
        )
        eta = message.eta?.iso
        expires = message.expires?.iso
        self.queue = queue
        guard let group = message.group else { return }
        groupID = group
        if message.body.hasEmbed { chord = (try? message.body.embed)?.chord.map(Chord.init) }
    }
}
