import CeleryProtocol
import ChardIO
import ChardStores
import Logging
import Synchronization

/// Publishes a Python task's retry, its replacement and its next steps. `_child/publishing.py` routes and serializes them.
final class PythonPublisher: EngineComponent {
    struct Message: Sendable {
        let id: String
        let task: String
        let retries: Int
        let message: BrokerMessage
        /// What Celery declares before it sends the message, as JSON.
        let declarations: String

        /// - Parameter attachments: The properties, as the app's transport encodes them, and the body.
        init(_ call: CallFields, _ attachments: [[UInt8]]) throws {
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

    /// A full queue may be one that only this worker can empty, so a task waits for it only briefly.
    private static let attemptsAfterNack = 4

    let resources: EngineResources
    private let declared = Mutex<Set<String>>([])
    private let slowPublishes: SlowPublishWatch

    init(_ resources: EngineResources) {
        self.resources = resources
        slowPublishes = SlowPublishWatch(clock: resources.context.clock, logger: resources.context.logger)
    }

    /// It waits for the end of an outage, and fails only if a repeat would not help.
    ///
    /// - Returns: Whether a queue has received the message.
    func publish(_ sent: Message, of run: TaskRun, token: MessageToken = MessageToken()) async throws -> CeleryValue {
        var message = sent.message
        var nacks = 0
        var delays = Backoff(from: .milliseconds(100), to: .seconds(2))
        var isDeclared = false
        message.request(token)
        let watched = slowPublishes.begin(
            warning: "Task \(run.message.label) waits for the broker to accept its message \(sent.task)"
        )
        defer { slowPublishes.end(watched) }
        while true {
            do throws(BrokerError) {
                try await declare(sent.declarations, again: isDeclared)
                try await celery.publish([message])
                return true
            } catch {
                if error.kind == .unroutable || error.isMissingExchange {
                    // The broker may have lost a binding.
                    guard !exchange(&isDeclared, with: true) else { return false }
                    continue
                }
                if error.kind == .rejected { nacks += 1 }
                guard !error.isRefusal, nacks < Self.attemptsAfterNack else { throw error }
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
