import CeleryProtocol
import ChardIO
import Logging
import Synchronization

/// Ends a task that was acknowledged early and has died with its worker. The task never runs again by itself.
///
/// The reporter adopts the task's record, and deletes it last. If it dies meanwhile, the next worker starts again.
struct LostRunReporter: EngineComponent {
    private static let operation = "reporting a task of a dead worker"

    /// What a run has stored before its worker died.
    private enum StoredEnd {
        case nothing
        case retry
        case finalState(DuplicateResults.FinalState)
    }

    let refusals: RefusalHandler
    let workflow: Workflow
    let flow: FlowComponents
    var resources: EngineResources { refusals.resources }
    private var records: RunRecords { resources.records }

    func report(_ name: RunName, of holder: String, in lane: Lane) async {
        guard let store = records.store, records.beginAdoption(of: name) else { return }
        guard let batch = await adopt(name, from: holder, in: store) else { return records.end(name.text) }
        let delivery = Delivery(recorded: batch, lane: lane)

        let hasDeadLetter = await end(name, delivery)
        _ = await retrier.untilDone(delivery, true, Self.operation) {
            try await store.completeNotice(of: name, hasDeadLetter: hasDeadLetter)
        }
        outbox.flush()
    }

    /// Repeats the request until it has a reply, because the record may be this worker's after a failure too.
    private func adopt(_ name: RunName, from holder: String, in store: any RunRecordStore) async -> DeliveryBatch? {
        var backoff = Backoff(from: .milliseconds(200), to: .seconds(10))
        while true {
            do {
                return try await store.adopt(name, from: holder, to: records.holder)
            } catch {
                guard ErrorKind(error) != .final else {
                    troubles.noteFinal(Self.operation, error)
                    return nil
                }
                troubles.note(Self.operation, error, isBypassed: true)
                await backoff.sleep(clock)
            }
        }
    }

    /// Returns whether the message has become a dead letter. It does not if the run has stored its outcome.
    private func end(_ name: RunName, _ delivery: Delivery) async -> Bool {
        let message: TaskMessage
        do throws(MessageError) {
            message = try context.decode(delivery, isFromBroker: false)
        } catch {
            return await refuse(delivery, .undecodable(error), of: name, run: nil)
        }
        guard let known = delivery.lane.task(named: message.task) else {
            return await refuse(delivery, .unknownTask(message), of: name, run: nil)
        }

        let holds = flow.state.holds(of: delivery, message, known)
        let run = TaskRun(delivery: delivery, message: message, known: known, holds: holds)
        switch await storedEnd(of: run, since: name.began) {
        case .nothing:
            var refusal = Admission.Refusal.workerLost(message, worker: RunHolder.nodename(of: name.holder))
            refusal.ignoresResult = run.ignoresResult
            return await refuse(delivery, refusal, of: name, run: run)
        case .finalState(let state):
            _ = await refusals.runs.release.settle(run, as: .refused(state))
        case .retry:
            break
        }
        outbox.append(Outbox.Item(endingRecord: name.text, of: delivery))
        return false
    }

    private func refuse(
        _ delivery: Delivery,
        _ refusal: Admission.Refusal,
        of name: RunName,
        run: TaskRun?
    ) async -> Bool {
        var refusal = refusal
        refusal.lostRun = name
        let headers = RawHeaders(ofProperties: Array(delivery.batch.bytes[delivery.frame.properties]))
        refusal.isIncomplete = headers.text(RunRecords.incompleteHeader) != nil
        await refusals.refuse(delivery, refusal, run: run)
        return delivery.lane.queue.deadLetter && !refusal.isIncomplete
    }

    // MARK: Runs that have ended

    /// - Parameter began: The run's start, in milliseconds since 1970. An older state is that of another message.
    private func storedEnd(of run: TaskRun, since began: Int) async -> StoredEnd {
        let end = Mutex(StoredEnd.nothing)
        _ = await retrier.untilDone(run.delivery, true, Self.operation) {
            let stored = try await readEnd(of: run, since: Double(began) / 1000)
            end.withLock { $0 = stored }
        }
        return end.withLock(\.self)
    }

    /// A part of a chord that has succeeded is counted again, because its worker may have died before that.
    private func readEnd(of run: TaskRun, since began: Double) async throws -> StoredEnd {
        let id = run.message.id
        if run.known.rules.isPython, let python = resources.pythonHost {
            if let state = try await python.finishLostTask(PythonMessage(run.delivery, run.message), began: began) {
                return .finalState(.init(of: id, run.known, succeeded: state == .success))
            }
        } else if let meta = try await celery.resultStore?.meta(of: id), meta.status.isReady,
            meta.doneAt?.secondsSince1970 ?? began >= began
        {
            if meta.status == .success { _ = await workflow.finishChord(run) }
            return .finalState(try await flow.followers.stored(id, run.known) ?? .init(of: id, run.known))
        }

        // The mark of a retry has no time, so it says nothing about an ID that is used again.
        guard TaskID.isUnique(id) else { return .nothing }
        return try await celery.resultStore?.wasRetried(run.identity) == true ? .retry : .nothing
    }
}

extension Admission.Refusal {
    fileprivate static func workerLost(_ message: TaskMessage, worker: String) -> Self {
        let text = "Worker exited prematurely: \(worker) stopped responding while it ran the task"
        return Self(
            reason: .workerLost,
            sender: Sender(message, .failure, .workerLost(text)),
            text: "\(LogText.line(text)): \(message.label)",
            advice: "the task may have done part of its work, so it runs again only if you requeue it",
            message: message
        )
    }
}
