import CeleryProtocol
import ChardIO
import Logging
import Synchronization

/// Publishes the messages that a Python task's own code sends to RabbitMQ, without making the task wait for each
/// confirm. `_child/sends.py` is the other side, and bounds the messages that are kept here.
///
/// A batch is whatever has arrived while the previous one was being confirmed, so the messages keep their order. They
/// are published even if their task is stopped or its child dies, because `delay()` has already returned.
final class PythonSends: Sendable {
    /// What sending needs from the worker.
    protocol Transport: Sendable {
        var clock: any EngineClock { get }
        /// Starts work that outlives the task.
        func inBackground(_ work: @escaping @Sendable () async -> Void)
        /// Publishes messages in order, and returns those that the broker has not accepted.
        func publish(_ messages: [BrokerMessage]) async -> PublishConfirms.Failures
        /// Declares the queues and exchanges that a message describes as JSON.
        func declare(_ declarations: String) async throws(BrokerError)
        /// Reports an error after which the message is sent again.
        func noteRetry(after error: BrokerError)
        /// Reports that messages will never be sent.
        func noteLoss(of count: Int, first error: BrokerError)
    }

    /// A message without a confirm, and its attempts so far.
    private struct Pending {
        let sent: PythonPublisher.Message
        var message: BrokerMessage
        var nacks = 0
        var wasRedeclared = false

        init(_ sent: PythonPublisher.Message) {
            self.sent = sent
            message = sent.message
            message.request(MessageToken())
        }
    }

    private struct State {
        var queued: [PythonPublisher.Message] = []
        var isPublishing = false
        /// How many calls of `publishContinuation` are publishing.
        var continuations = 0
        /// Why the first message was lost, if any was.
        var failure: (any Error)?
        var unsentContinuation: String?
    }

    /// How many nacks a message may get. A full queue may be one that only this worker can empty.
    private static let maxNacks = 4

    private let transport: any Transport
    private let alarm: BrokerAlarm
    private let changes = ChangeSignal()
    private let state = Mutex(State())

    init(_ transport: any Transport, alarm: BrokerAlarm) {
        self.transport = transport
        self.alarm = alarm
    }

    /// Whether every message is confirmed or lost.
    var isDone: Bool { state.withLock { !$0.isPublishing && $0.continuations == 0 } }

    /// Why the broker has rejected a retry or a next step that the task no longer waited for. Nil if it has not.
    var unsentContinuation: String? { state.withLock(\.unsentContinuation) }

    /// Starts publishing a message, and returns at once.
    func add(_ message: PythonPublisher.Message) {
        let wasPublishing = state.withLock { state in
            state.queued.append(message)
            return exchange(&state.isPublishing, with: true)
        }
        if !wasPublishing { transport.inBackground { await self.publishQueued() } }
    }

    /// Publishes a task's retry or next step, and returns the result of `publish`.
    ///
    /// During an alarm it returns true without a confirm, so that the child can run other tasks. The publishing goes
    /// on, and `isDone` includes it.
    func publishContinuation(
        _ publish: @escaping @Sendable () async throws -> CeleryValue
    ) async throws -> CeleryValue {
        let progress = Mutex<(result: Result<CeleryValue, any Error>?, isAwaited: Bool)>((nil, true))
        state.withLock { $0.continuations += 1 }
        let task = Task.immediate { [self] in
            let result: Result<CeleryValue, any Error>
            do { result = .success(try await publish()) } catch { result = .failure(error) }
            progress.withLock { progress in
                progress.result = result
                let problem = progress.isAwaited ? nil : Self.problem(in: result)
                state.withLock { state in
                    state.unsentContinuation = state.unsentContinuation ?? problem
                    state.continuations -= 1
                }
            }
            changes.notify()
        }

        await waitUnlessBlocked { progress.withLock { $0.result != nil } }
        if Task.isCancelled {
            task.cancel()
            await task.value
        }
        let result = progress.withLock { progress in
            progress.isAwaited = false
            return progress.result
        }
        return try result?.get() ?? true
    }

    private static func problem(in result: Result<CeleryValue, any Error>) -> String? {
        switch result {
        case .success(let isRouted): isRouted == true ? nil : "no queue is bound to its exchange"
        case .failure(let error): "\(error)"
        }
    }

    /// Records that a message is lost, so that `confirm` throws.
    func fail(_ error: any Error) { state.withLock { $0.failure = $0.failure ?? error } }

    /// Waits until no message lacks a confirm, also through an outage. A ``BrokerAlarm`` ends the wait early.
    ///
    /// - Throws: Why the first lost message was lost.
    func confirm() async throws {
        await waitUnlessBlocked { state.withLock { !$0.isPublishing } }
        if let failure = state.withLock({ $0.failure }) { throw failure }
    }

    /// Waits until every message is confirmed or lost, also through an alarm.
    func waitUntilDone() async { await changes.wait { isDone } }

    /// Waits for a condition, or for an alarm, which would never end if every child waited for a confirm.
    private func waitUnlessBlocked(until condition: () -> Bool) async {
        let observer = alarm.addObserver { [changes] _ in changes.notify() }
        defer { alarm.removeObserver(observer) }
        await changes.wait { condition() || alarm.isActive }
    }

    private func publishQueued() async {
        while true {
            let batch = state.withLock { state in
                state.isPublishing = !state.queued.isEmpty
                return exchange(&state.queued, with: [])
            }
            guard !batch.isEmpty else { return changes.notify() }

            let losses = await publish(batch)
            if let first = losses.first {
                fail(first)
                transport.noteLoss(of: losses.count, first: first)
            }
        }
    }

    /// Publishes a batch until each message is confirmed or another attempt would not help.
    ///
    /// - Returns: An error for each message that is lost.
    private func publish(_ batch: [PythonPublisher.Message]) async -> [BrokerError] {
        var pending = batch.map(Pending.init)
        var losses: [BrokerError] = []
        var backoff = Backoff(from: .milliseconds(100), to: .seconds(2))
        while true {
            let failures = await transport.publish(pending.map(\.message)).sorted { $0.index < $1.index }
            var repeats: [Pending] = []
            var redeclared: [String: Bool] = [:]
            for (index, error) in failures {
                var next = pending[index]
                if await prepareRepeat(of: &next, after: error, redeclared: &redeclared) {
                    repeats.append(next)
                } else {
                    let attempt = "cannot send \(next.sent.task)[\(next.sent.id)]"
                    losses.append(BrokerError(error.code, attempt: attempt, reason: error.description))
                }
            }
            guard !repeats.isEmpty else { return losses }
            pending = repeats
            await backoff.sleep(transport.clock)
        }
    }

    /// Prepares another attempt to send a message, and returns false if it would fail too.
    ///
    /// - Parameter redeclared: The declarations that this round has attempted, and whether the broker has answered.
    private func prepareRepeat(
        of pending: inout Pending,
        after error: BrokerError,
        redeclared: inout [String: Bool]
    ) async -> Bool {
        if error.kind == .unroutable || error.isMissingExchange {
            // kombu declares a queue once for each connection, and it may have been deleted since.
            guard !pending.wasRedeclared else { return false }
            let declarations = pending.sent.declarations
            if redeclared[declarations] == nil { redeclared[declarations] = await redeclare(declarations) }
            pending.wasRedeclared = redeclared[declarations] == true
        } else {
            if error.kind == .rejected { pending.nacks += 1 }
            guard !error.isRefusal, pending.nacks < Self.maxNacks else { return false }
            transport.noteRetry(after: error)
        }
        pending.message = pending.message.repeated
        return true
    }

    /// Makes declarations, and returns whether the broker has accepted or rejected them.
    private func redeclare(_ declarations: String) async -> Bool {
        do throws(BrokerError) {
            try await transport.declare(declarations)
            return true
        } catch {
            return error.closesChannel || error.kind == .invalid
        }
    }
}

extension PythonSends {
    /// Sends over the worker's own connection to the broker.
    struct WorkerTransport: Transport {
        let resources: EngineResources
        /// The task that sends the messages.
        let run: TaskRun

        var clock: any EngineClock { resources.context.clock }
        private var celery: Celery { resources.context.celery }

        func inBackground(_ work: @escaping @Sendable () async -> Void) { resources.broker.inBackground(clock, work) }

        func publish(_ messages: [BrokerMessage]) async -> PublishConfirms.Failures {
            await celery.publisher.failures(of: messages, timeout: celery.configuration.broker.publishTimeout)
        }

        func declare(_ declarations: String) async throws(BrokerError) {
            guard let fields = try? JSONParser.parse(Array(declarations.utf8)) else { return }
            try await MessageTopology(declarations: fields).declare(with: celery)
        }

        func noteRetry(after error: BrokerError) { celery.troubles.note("sending a task's message", error) }

        func noteLoss(of count: Int, first error: BrokerError) {
            resources.context.logger.error("Task \(run.message.label) could not send \(count) of its tasks: \(error)")
        }
    }
}
