import CeleryProtocol
import OrderedCollections

/// A message from a holding queue or a turn queue.
package struct ParkedMessage {
    /// A slot that a worker of 0.3.0 or earlier has reserved for a message.
    package struct Turn: Sendable, Hashable {
        package var token: String
        package var line: FlowLine

        package init?(token: CeleryValue?, line: CeleryValue?) {
            guard let token = token?.stringValue, let line = line?.stringValue.flatMap(FlowLine.init) else {
                return nil
            }
            self.token = token
            self.line = line
        }
    }

    /// The line that a message waits in, so that lines can share a holding queue.
    package static let lineHeader = "x-chard-line"
    /// In an overflow queue, the message's position there and the line of its key, separated by a tab.
    package static let overflowHeader = "x-chard-overflow"
    package static let turnHeader = "x-chard-turn"
    package static let holdingQueuePrefix = "chard.waiting."

    private let bytes: [UInt8]
    private let properties: BasicProperties?
    private let body: [UInt8]
    private let isRedelivered: Bool
    private let cause: BrokerMessage.Cause

    package init(properties: [UInt8], body: [UInt8], isRedelivered: Bool, cause: BrokerMessage.Cause = .task) {
        self.cause = cause
        bytes = properties
        self.properties = try? BasicProperties(decoding: properties)
        self.body = body
        self.isRedelivered = isRedelivered
    }

    package static func holdingQueue(_ number: Int, of queue: String) -> String {
        QueueNames.fitting(holdingQueuePrefix, "\(queue).\(number)")
    }

    package static func turns(of queue: String) -> String { QueueNames.fitting("chard.turn.", queue) }

    package func belongs(to line: FlowLine) -> Bool {
        properties?.headers?[Self.lineHeader]?.stringValue.map { $0 == line.text } ?? true
    }

    package var turn: Turn? {
        Turn(token: properties?.headers?[Self.turnHeader], line: properties?.headers?[Self.lineHeader])
    }

    /// The copy that goes back to its queue.
    package func returned(to queue: String) -> BrokerMessage { copy(to: queue, token: nil, line: nil) }

    /// The copy that goes to the turn queue, and may take a slot before the rest of its line.
    package func called(_ line: FlowLine, of queue: String) -> BrokerMessage {
        copy(to: Self.turns(of: queue), token: TaskID.make(), line: line)
    }

    /// A quorum queue drops a message that has returned 20 times.
    var isNearDeliveryLimit: Bool { properties?.headers?["x-delivery-count"]?.intValue ?? 0 >= 10 }

    /// The copy that replaces it at the end of the queue that it is in.
    func renewed(in source: String) -> BrokerMessage {
        copy(
            to: source,
            token: turn?.token,
            line: properties?.headers?[Self.lineHeader]?.stringValue.flatMap(FlowLine.init)
        )
    }

    private func copy(to queue: String, token: String?, line: FlowLine?) -> BrokerMessage {
        var properties = properties
        properties?.headers?[Self.turnHeader] = token.map { .string($0) }
        properties?.headers?[Self.lineHeader] = line.map { .string($0.text) }
        if var headers = properties?.headers {
            if isRedelivered { TaskMessage.markAsRedelivered(&headers) }
            MessageToken.renew(in: &headers)
            properties?.headers = headers
        }
        let encoded = try? properties?.forTheSameQueue.encoded()
        var copy = BrokerMessage(exchange: "", routingKey: queue, properties: encoded ?? bytes, body: body)
        copy.cause = cause
        return copy
    }
}
