import CeleryProtocol
import ChardRedis

/// The broker's part in the records of running tasks. `settle.lua` writes them, and `RedisRunRecords` does the rest.
extension RedisBroker {
    /// The key of the holders. `recording.lua` has the same name.
    package var runsKey: String { keys.own + "runs" }

    /// Reads a run's record, which is a copy of the message's value in `unacked`.
    @Sendable
    package static func message(ofRecord record: [UInt8], queue: String) -> DeliveryBatch {
        // Quotes in a queue's name are escaped, so the last separator is the one that follows the message.
        let end = record.ranges(of: #","",""#.utf8).last?.lowerBound ?? record.count
        var reader = KombuReader()
        var bytes: [UInt8] = []
        let parts = reader.append(Array(record[..<end].dropFirst()), from: queue, to: &bytes)
        return DeliveryBatch(bytes: bytes, deliveries: [BrokerDelivery(parts, channel: 0, tag: 0)])
    }
}

/// The `QueueAccess` of a Redis broker, which can also send plain commands.
package protocol RedisCommandAccess {
    func call(_ command: RedisCommand) throws(BrokerError) -> RedisValue
}

/// A session's connection to a Redis broker, which sends plain commands without blocking its thread.
package protocol RedisCommandConnection {
    typealias Completion = @Sendable (Result<RedisValue, BrokerError>) -> Void

    /// Sends a command with the next round. It fails at once while the session is interrupted.
    func send(_ command: RedisCommand, then done: @escaping Completion)
}

extension RedisQueues: RedisCommandAccess {
    func call(_ command: RedisCommand) throws(BrokerError) -> RedisValue {
        try publisher().link.call(command, "sending \(command.name)")
    }
}

extension RedisSessionConnection: RedisCommandConnection {
    func send(_ command: RedisCommand, then done: @escaping Completion) {
        guard !isInterrupted else { return done(.failure(notConnected)) }
        commands.append((command, done))
        wake()
    }
}
