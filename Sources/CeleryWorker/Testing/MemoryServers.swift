package import CeleryProtocol
import ChardAMQP
import ChardCompression
import ChardIO
import Synchronization

/// Takes the place of the broker and of Redis where tasks are tested without servers (`ChardTesting`): keeps what it is
/// given.
package final class MemoryServers: Sendable {
    /// A task's message that nobody has taken yet.
    package struct Waiting: Sendable {
        package let message: TaskMessage
        package let queue: String
        /// How long it was to wait before it is delivered.
        package let delay: Duration
        let batch: AMQPDeliveryBatch
        fileprivate let sent: AMQPMessage
    }

    private struct State {
        var waiting: [Waiting] = []
        /// By the task's id, as they were stored.
        var states: [String: [ResultDocument]] = [:]
        var checkpoints: [String: [UInt8]] = [:]
        var aborted: Set<String> = []
        /// Answers of steps; nil while there is none.
        var steps: [String: [UInt8]?] = [:]
    }

    let now = WallClock.microseconds
    private let state = Mutex(State())
    private let accept: AcceptContent
    private let limits: DecodingLimits

    package init(_ settings: WorkerSettings) throws {
        accept = try AcceptContent(settings.acceptContent)
        limits = DecodingLimits(maxBodyBytes: settings.maxBodySize)
    }

    // MARK: The broker

    func take(_ messages: [AMQPMessage], delay: Duration = .zero) throws(AMQPError) {
        var taken: [Waiting] = []
        for message in messages {
            do {
                taken.append(try read(message, delay))
            } catch {
                throw AMQPError(.invalid, attempt: "sending to \(message.routingKey)", reason: error.reason)
            }
        }
        state.withLock { $0.waiting += taken }
    }

    /// The message as a worker gets it: read from its bytes.
    private func read(
        _ message: AMQPMessage,
        _ delay: Duration,
        redelivered: Bool = false
    ) throws(MessageError) -> Waiting {
        let key = Array(message.routingKey.utf8)
        let properties = key.count..<key.count + message.properties.count
        let body = properties.upperBound..<properties.upperBound + message.body.count
        let batch = AMQPDeliveryBatch.single(
            bytes: key + message.properties + message.body,
            redelivered: redelivered,
            exchange: 0..<0,
            routingKey: 0..<key.count,
            properties: properties,
            body: body
        )
        let decoded = try TaskMessage.decode(
            properties: properties,
            body: body,
            in: batch.bytes,
            deliveryInfo: DeliveryInfo(exchange: "", routingKey: message.routingKey, redelivered: redelivered),
            accept: accept,
            limits: limits
        ) { format, bytes, maxBytes in
            try Compression.decompress(Compression.Format(named: format.headerValue), bytes, maxBytes: maxBytes)
        }
        let untilETA = decoded.eta.map { Duration.microseconds($0.microsecondsSince1970 - now) } ?? .zero
        return Waiting(
            message: decoded,
            queue: message.routingKey,
            delay: delay > .zero ? delay : max(.zero, untilETA),
            batch: batch,
            sent: message
        )
    }

    /// In the order in which they were sent.
    package var waiting: [Waiting] { state.withLock { $0.waiting } }

    package func remove(_ id: String) -> Waiting? { removeFirst { $0.id == id } }

    func removeFirst(where isWanted: (TaskMessage) -> Bool) -> Waiting? {
        state.withLock { state in
            state.waiting.firstIndex { isWanted($0.message) }.map { state.waiting.remove(at: $0) }
        }
    }

    /// Puts a message back that was not answered; the next worker that gets it is told so.
    func deliverAgain(_ waiting: Waiting) {
        guard let again = try? read(waiting.sent, .zero, redelivered: true) else { return }
        state.withLock { $0.waiting.insert(again, at: 0) }
    }

    // MARK: Redis

    package func states(of id: String) -> [ResultDocument] { state.withLock { $0.states[id] ?? [] } }

    package func checkpoint(of id: String) -> [UInt8]? { state.withLock { $0.checkpoints[id] } }

    package func keep(checkpoint: [UInt8]?, of id: String) { state.withLock { $0.checkpoints[id] = checkpoint } }

    func withSteps<Value>(_ body: (inout [String: [UInt8]?]) -> Value) -> Value {
        state.withLock { body(&$0.steps) }
    }

    /// Somebody asks the task to stop.
    package func abort(_ id: String) { state.withLock { _ = $0.aborted.insert(id) } }

    func isAborted(_ id: String) -> Bool { state.withLock { $0.aborted.contains(id) } }
}

extension MemoryServers: ResultBackend {
    func store(_ document: ResultDocument, for message: TaskMessage?) async throws {
        state.withLock { $0.states[document.taskID, default: []].append(document) }
    }

    func ensureChordsAllowed() {}
}
