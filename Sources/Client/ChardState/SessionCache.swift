import ChardRedis
import Synchronization

/// The sessions that a worker has used recently, bounded by size.
///
/// The cache subscribes to a session's channel before it reads the session, so it learns of every later write. It is
/// emptied when that connection is lost. Writes never rely on it, because Redis checks their version.
package final class SessionCache: Sendable {
    /// One period in which the worker consumes a partition. Copies from an earlier period are not used.
    package struct Scope: Sendable, Hashable {
        package var partition: Int
        package var epoch: Int

        package init(partition: Int, epoch: Int) {
            self.partition = partition
            self.epoch = epoch
        }
    }

    /// Taken before a request to Redis, to find out afterwards whether its result is still current.
    package struct Ticket: Sendable {
        let name: [UInt8]
        let slot: Int
        let generation: Int
        let time: ContinuousClock.Instant
    }

    /// Shared with the subscriber's callbacks.
    private final class State: Sendable {
        let slots: Mutex<SessionSlots>
        let isDisconnected = Atomic<Bool>(false)

        init(_ slots: SessionSlots) { self.slots = Mutex(slots) }
    }

    /// One of the channels on which a session's changes are announced.
    private struct Source {
        let reader: ChangeReader
        let subscription: RedisSubscription
    }

    private static let timeout = Duration.seconds(1)

    private let state: State
    private let subscriber: RedisSubscriber
    private let shared: StateStore

    package init(of shared: StateStore, maxBytes: Int, maxAge: Duration) {
        let state = State(SessionSlots(maxBytes: maxBytes, maxAge: maxAge))
        var options = RedisClientOptions(connection: .init(clientName: "chard-sessions"), timeout: Self.timeout)
        options.onStateChange = { connection in
            guard case .down = connection else { return state.isDisconnected.store(false, ordering: .relaxed) }
            state.isDisconnected.store(true, ordering: .relaxed)
            state.slots.withLock { $0.retain(partitions: [], now: .now) }
        }
        self.state = state
        self.shared = shared
        subscriber = RedisSubscriber(url: shared.url, options: options)
    }

    package var size: (sessions: Int, bytes: Int) { state.slots.withLock { ($0.documents, $0.bytes) } }

    /// The cached copy, without any network call.
    package func document(_ name: String, in scope: Scope) -> StateDocument? {
        state.slots.withLock { $0.document(Array(name.utf8), in: scope, now: .now) }
    }

    /// Subscribes to the session's changes if necessary, and issues a ticket for a request that follows.
    ///
    /// - Returns: Nil if the session cannot be cached at the moment.
    package func ticket(_ name: String, in scope: Scope) async -> Ticket? {
        guard !state.isDisconnected.load(ordering: .relaxed) else { return nil }
        switch state.slots.withLock({ $0.open(Array(name.utf8), in: scope, now: .now) }) {
        case .ready(let ticket): return ticket
        case .pending: return nil
        case .new(let ticket):
            guard let sources = await subscribe(to: name) else {
                state.slots.withLock { $0.close(ticket) }
                return nil
            }
            state.slots.withLock { slots in
                slots.subscribed(ticket) {
                    for source in sources { source.subscription.cancel() }
                }
            }
            for source in sources { follow(source.subscription, with: source.reader, for: ticket) }
            return ticket
        }
    }

    /// Invalidates the ticket's session at each announcement, and removes it when the subscription ends or has a gap.
    private func follow(_ subscription: RedisSubscription, with reader: ChangeReader, for ticket: Ticket) {
        Task.detached { [state] in
            var reader = reader
            for await event in subscription.events {
                guard case .message(let payload) = event else { break }
                // Another app's announcement also invalidates, because it may have displaced one of this app.
                let change = reader.changes(on: Array(subscription.channel.utf8), payload).first
                let isWrite = change?.change == .created || change?.change == .updated
                state.slots.withLock { $0.invalidate(ticket.name, writtenVersion: isWrite ? change?.version : nil) }
            }
            state.slots.withLock { $0.close(ticket) }
        }
    }

    /// Subscribes to the session's channels. Returns nil if a subscription fails.
    private func subscribe(to name: String) async -> [Source]? {
        guard let key = try? StateKind.session.key(name),
            let readers = try? await shared.readers(.session, key, isPattern: false, timeout: Self.timeout)
        else { return nil }
        var sources: [Source] = []
        for reader in readers {
            // The newest announcement is enough, because it has the highest version.
            do throws(RedisError) {
                let subscription = try await subscriber.subscribe(reader.prefix + key, buffering: 1)
                sources.append(Source(reader: reader, subscription: subscription))
            } catch {
                // The user may have lost the permission for the former channel.
                if !sources.isEmpty, error.serverError?.code == "NOPERM" { continue }
                for source in sources { source.subscription.cancel() }
                return nil
            }
        }
        return sources
    }

    package func store(_ document: StateDocument, timeToLive: Duration?, _ ticket: Ticket) {
        state.slots.withLock { $0.store(document, timeToLive: timeToLive, ticket) }
    }

    package func invalidate(_ name: String) { state.slots.withLock { $0.invalidate(Array(name.utf8)) } }

    /// Removes idle sessions, and those of all other partitions.
    package func retain(partitions: Set<Int>) { state.slots.withLock { $0.retain(partitions: partitions, now: .now) } }

    package func close() { subscriber.close() }
}
