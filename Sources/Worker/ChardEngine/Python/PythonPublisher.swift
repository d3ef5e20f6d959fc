import CeleryProtocol
import ChardIO
import ChardStores
import Logging
import Synchronization

/// Publishes a Python task's retry, its replacement and its next steps. `_child/publishing.py` routes and serializes
/// them.
final class PythonPublisher: EngineComponent {
    /// A message that Python has built, decoded from a `publish` call.
    struct Message: Sendable {
        let id: String
        let task: String
        let retries: Int
        let message: BrokerMessage
        /// What Celery declares before it sends the message, as JSON.
        let declarations: String

        var size: Int { message.properties.count + message.body.count }

        /// - Parameter attachments: The properties, as the app's transport encodes them, and the body.
        init(_ call: CallFields, attachments: [[UInt8]]) throws {
            guard attachments.count == 2 else { throw CallFields.Invalid(description: "the call has no message") }
            id = try call.text("task_id")
            task = try call.text("task")
            retries = try call.optional("retries") { $0.intValue } ?? 0
            declarations = try call.text("declarations")
            var properties = attachments[0]
            if try call.flag("is_json") {
                var reader = KombuReader()
                var bytes = [UInt8]()
                let parts = reader.append(properties, from: "", to: &bytes)
                properties = Array(bytes[parts.properties])
            }

            var message = BrokerMessage(
                exchange: try call.text("exchange"),
                routingKey: try call.text("routing_key"),
                mandatory: try call.flag("mandatory"),
                properties: properties,
                body: attachments[1]
            )
            message.cause = .pythonTask
            self.message = message
        }
    }

    /// How many nacks a message may get. A full queue may be one that only this worker can empty, so a task waits for
    /// it only briefly.
    private static let attemptsAfterNack = 4
    /// How many declarations are remembered. Some apps have a queue for each task.
    private static let maxRememberedDeclarations = 10_000

    let resources: EngineResources
    /// The JSON of the declarations that have been made.
    private let declared = Mutex<Set<String>>([])
    private let slowPublishes: SlowPublishWatch

    init(_ resources: EngineResources) {
        self.resources = resources
        slowPublishes = SlowPublishWatch(clock: resources.context.clock, logger: resources.context.logger)
    }

    /// Returns the publisher of what a task's own code sends.
    func makeSends(for run: TaskRun) -> PythonSends {
        PythonSends(PythonSends.WorkerTransport(resources: resources, run: run), alarm: pool.alarm)
    }

    /// Publishes a message. It waits for the end of an outage, and throws only if another attempt would not help.
    ///
    /// - Returns: Whether a queue has received the message.
    func publish(
        _ outgoing: Message,
        of run: TaskRun,
        token: MessageToken = MessageToken()
    ) async throws -> CeleryValue {
        var message = outgoing.message
        var nacks = 0
        var backoff = Backoff(from: .milliseconds(100), to: .seconds(2))
        var mustRedeclare = false
        message.request(token)
        let isRetry = outgoing.id == run.message.id && outgoing.retries > run.message.retries

        let watched = slowPublishes.begin(
            warning: "Task \(run.message.label) waits for the broker to accept its message \(outgoing.task)"
        )
        defer { slowPublishes.end(watched) }

        while true {
            do throws(BrokerError) {
                try await declare(outgoing.declarations, again: mustRedeclare)
                let isOrdered =
                    isRetry ? try await OrderedRetries(resources: resources).publish(message, of: run) : false
                if !isOrdered { try await celery.publish([message]) }
                // If the worker dies before the task returns, the task must not be reported as lost beside its retry.
                if isRetry, resources.records.applies(to: run) { await StartCounter(context: context).markRetried(run) }
                return true
            } catch {
                if error.kind == .unroutable || error.isMissingExchange {
                    // The broker may have lost a binding, so the message gets one more attempt with new declarations.
                    guard !mustRedeclare else { return false }
                    mustRedeclare = true
                    continue
                }
                if error.kind == .rejected { nacks += 1 }
                guard !error.isRefusal, nacks < Self.attemptsAfterNack else { throw error }
                troubles.note("sending a task's message", error)
            }
            message = message.repeated
            await backoff.sleep(clock)
            try Task.checkCancellation()
        }
    }

    /// Makes a message's declarations, unless they were made before. A declaration that the broker rejects is only
    /// logged, because the message may have a route anyway.
    private func declare(_ json: String, again: Bool) async throws(BrokerError) {
        if !again, declared.withLock({ $0.contains(json) }) { return }
        guard let fields = try? JSONParser.parse(Array(json.utf8)) else { return }

        do throws(BrokerError) {
            try await MessageTopology(declarations: fields).declare(with: celery)
        } catch  where error.closesChannel || error.kind == .invalid {
            logger.warning("\(error)")
        }

        declared.withLock { declared in
            if declared.count >= Self.maxRememberedDeclarations { declared = [] }
            declared.insert(json)
        }
    }
}
