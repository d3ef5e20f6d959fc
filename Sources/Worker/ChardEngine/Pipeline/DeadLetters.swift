import CeleryProtocol
import ChardCrypto
import ChardIO
import OrderedCollections

/// Moves messages to dead-letter queues, with headers that say why and where they failed.
struct DeadLetters: EngineComponent {
    /// The broker will never accept a dead letter as it is. The message must not be dropped, so it waits for an operator.
    private struct Refused: ErrorWithRemedy, CustomStringConvertible {
        let description: String
        var remedy: String? { "change the broker's limit or the dead-letter queue, so that it accepts the message" }
    }

    /// The longest error text, in characters, that a dead letter's header holds.
    private static let maxErrorLength = 2000

    let resources: EngineResources
    /// The run that has died with its worker, if the message is that run's.
    var lostRun: RunName?

    /// Moves a message to its queue's dead-letter queue. Returns false if the message was requeued meanwhile.
    func move(_ delivery: Delivery, _ reason: DeadLetterReason, _ text: String, isOnlyCopy: Bool) async -> Bool {
        let queue = delivery.lane.queue.deadLetterQueue
        return await retrier.untilDone(delivery, isOnlyCopy, "moving a message to \(queue)", publishes: true) {
            do {
                try await publish(delivery, reason, text)
            } catch {
                throw ErrorKind(error) == .final ? Refused(description: "\(error)") : error
            }
        }
    }

    private func publish(_ delivery: Delivery, _ reason: DeadLetterReason, _ text: String) async throws {
        let now = Timestamp(microsecondsSince1970: WallClock.microseconds)
        let error = String(text.prefix(Self.maxErrorLength))
        var headers: CeleryMap = [
            "x-chard-reason": .string(reason.rawValue),
            "x-chard-error": .string(configuration.encryption.keys?.encrypt(error) ?? error),
            "x-chard-queue": .string(delivery.lane.queue.title),
            "x-chard-exchange": .string(delivery.exchange),
            "x-chard-routing-key": .string(delivery.routingKey),
            "x-chard-worker": .string(lostRun.map { RunHolder.nodename(of: $0.holder) } ?? nodename),
            "x-chard-time": .string(now.iso),
        ]
        headers[RunName.header] = lostRun.map { .string($0.digest) }
        let letter = try TaskPublication.deadLetter(
            properties: delivery.frame.properties,
            body: delivery.frame.body,
            in: delivery.batch.bytes,
            routingKey: delivery.lane.queue.deadLetterQueue,
            headers: headers
        )
        try await celery.publish([BrokerMessage(letter, cause: .task)])
    }
}
