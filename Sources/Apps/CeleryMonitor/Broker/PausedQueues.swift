import CeleryProtocol
import CeleryWorker
import ChardRedis
import Foundation
import Synchronization

/// A queue whose consumers an operator has taken away, and who they were, so that they get it back.
struct PausedQueue: Sendable, Codable, Hashable {
    struct Consumer: Sendable, Codable, Hashable {
        var worker: String
        /// As the worker declared the queue; nil: as its own settings say.
        var exchange: String?
        var exchangeType: String?
        var routingKey: String?
    }

    var queue: String
    /// Seconds since 1970.
    var since: Double
    var who: String
    var consumers: [Consumer]
    var reason: String?
    /// When it goes on by itself; nil: when somebody resumes it.
    var until: Double?
}

/// The queues that are paused. Kept in Chard's store, so that other monitors and a restarted one know of
/// them; without one, in memory only.
final class PausedQueues: Sendable {
    private struct State {
        var queues: [String: PausedQueue] = [:]
    }

    private let client: RedisClient?
    /// Tells of what was paused otherwise than here.
    let flow: FlowControl?
    private let key: String
    private let state = Mutex(State())

    init(_ celery: Celery) {
        let configuration = celery.configuration
        flow = try? FlowControl(celery)
        client = celery.store.map { RedisClient(url: $0.client.url, options: .init(whenFull: .force)) }
        key = configuration.store.keyPrefix + "chard:monitor:paused"
    }

    /// As last read.
    var all: [String: PausedQueue] { state.withLock { $0.queues } }

    var isShared: Bool { client != nil }

    /// Reads what other monitors have paused. While Redis does not answer, what is known stays.
    func refresh() async {
        guard let client, let answer = try? await client.send(RedisCommand("HVALS", key: key)),
            let values = answer.array
        else { return }
        let queues = values.compactMap { value in
            value.bytes.flatMap { try? JSONDecoder().decode(PausedQueue.self, from: Data($0)) }
        }
        let others = ((try? await flow?.pauses()) ?? []).compactMap(PausedQueue.init)
        state.withLock { $0.queues = Dictionary((others + queues).map { ($0.queue, $0) }, uniquingKeysWith: { $1 }) }
    }

    func set(_ paused: PausedQueue) async throws {
        if let client {
            let text = String(decoding: try JSONEncoder().encode(paused), as: UTF8.self)
            _ = try await client.send(RedisCommand("HSET", key: key, paused.queue, text))
        }
        state.withLock { $0.queues[paused.queue] = paused }
    }

    func remove(_ queue: String) async throws {
        if let client { _ = try await client.send(RedisCommand("HDEL", key: key, queue)) }
        state.withLock { $0.queues[queue] = nil }
    }
}

extension PausedQueue {
    /// Nil for what is not a whole queue.
    init?(_ pause: Pause) {
        guard let queue = pause.queue, pause.isOfWholeQueue else { return nil }
        self.init(
            queue: queue,
            since: pause.since.secondsSince1970,
            who: pause.who.isEmpty ? "somebody" : pause.who,
            consumers: [],
            reason: pause.reason,
            until: pause.until?.secondsSince1970
        )
    }
}
