import CeleryProtocol
import ChardIO
import ChardStores
import Logging
import Synchronization

/// Publishes the messages that a Python task has routed and serialized. `_child/publishing.py` sends them.
final class PythonPublisher: EngineComponent {
    struct Message: Sendable {
        let id: String
        let task: String
        let retries: Int
        /// Whether it is the task's retry, its replacement or a part of its workflow.
        let continuesTask: Bool
        let message: BrokerMessage
        /// What Celery declares before it sends the message, as JSON.
        let declarations: String

        /// - Parameter attachments: The properties, as the app's transport encodes them, and the body.
        init(_ call: CallFields, _ attachments: [[UInt8]]) throws {
            guard attachments.count == 2 else { throw CallFields.Invalid(description: "the call has no message") }
            (id, task) = (try call.text("task_id"), try call.text("task"))
            retries = try call.optional("retries") { $0.intValue } ?? 0
            (continuesTask, declarations) = (try call.flag("continues"), try call.text("declarations"))
            var properties = attachments[0]
            if try call.flag("is_json") {
                var (reader, bytes) = (KombuReader(), [UInt8]())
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
            message.cause = continuesTask ? .pythonTask : .pythonSender
            self.message = message
        }
    }

    /// A full queue may be one that only this worker can empty, so a task waits for it only briefly.
    private static let attemptsAfterNack = 4
    /// For a message that does not continue its task. It is enough to leave a frozen server for the next URL.
    private static let senderTimeout = Duration.seconds(15)

    let resources: EngineResources
    private let declared = Mutex<Set<String>>([])

    init(_ resources: EngineResources) { self.resources = resources }

    /// A message that continues its task waits for the end of an outage, and fails only if a repeat would not help.
    ///
    /// - Returns: Whether a queue has received the message.
    func publish(_ sent: Message, of run: TaskRun, token: MessageToken = MessageToken()) async throws -> CeleryValue {
        var (message, nacks) = (sent.message, 0)
        var delays = Backoff(from: .milliseconds(100), to: .seconds(2))
        var isDeclared = false
        let deadline = clock.now.advanced(by: Self.senderTimeout)
        message.request(token)
        let warning = clock.spawn { [self] in
            guard (try? await clock.sleep(for: .seconds(2))) != nil else { return }
            logger.warning("Task \(run.message.label) waits for the broker to accept its message \(sent.task)")
        }
        defer { warning.cancel() }
        while true {
            var isSent = false
            do throws(BrokerError) {
                try await declare(sent.declarations, again: isDeclared)
                isSent = true
                try await celery.publish([message], timeout: sent.continuesTask ? nil : Self.senderTimeout)
                return true
            } catch {
                if error.kind == .unroutable || error.isMissingExchange {
                    // The broker may have lost a binding.
                    guard !exchange(&isDeclared, with: true) else { return false }
                    continue
                }
                if error.kind == .rejected { nacks += 1 }
                // The server may just have become a replica, and the next attempt goes to the next URL.
                if !sent.continuesTask, !isSent, error.kind == .unavailable, clock.now < deadline {
                    await delays.sleep(clock)
                    try Task.checkCancellation()
                    continue
                }
                guard sent.continuesTask, !error.isRefusal, nacks < Self.attemptsAfterNack else { throw error }
                troubles.note("sending a task's message", error)
            }
            message = message.repeated
            await delays.sleep(clock)
            try Task.checkCancellation()
        }
    }

    /// A declaration that the broker rejects does not matter if the message has a route anyway.
    private func declare(_ json: String, again: Bool) async throws(BrokerError) {
        guard again || !declared.withLock({ $0.contains(json) }), let fields = try? JSONParser.parse(Array(json.utf8))
        else { return }
        do throws(BrokerError) {
            try await MessageTopology(declarations: fields).declare(with: celery)
        } catch  where error.closesChannel || error.kind == .invalid {
            logger.warning("\(error)")
        }
        declared.withLock { declared in
            // Some apps have a queue for each task.
            if declared.count >= 10_000 { declared = [] }
            declared.insert(json)
        }
    }
}
