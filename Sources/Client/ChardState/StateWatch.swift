import ChardRedis

/// A stream of changes for a watcher. It ends when `cancel` is called or the reading task is cancelled.
package struct StateWatch: Sendable {
    package enum Event: Sendable, Hashable {
        case changed(StateChange)
        /// Changes were missed, because the connection was lost or the reader fell behind.
        case gap
    }

    /// How many events are kept for a slow reader.
    package static let buffering = 16_384

    /// For one reader, in the order in which the server announced the changes.
    package let events: AsyncStream<Event>
    private let continuation: AsyncStream<Event>.Continuation

    package init(events: AsyncStream<Event>, continuation: AsyncStream<Event>.Continuation) {
        self.events = events
        self.continuation = continuation
    }

    /// - Parameters:
    ///   - name: The item to report; nil for all.
    ///   - sources: The first one reports gaps. All share one connection.
    init(name: String?, _ sources: [(reader: ChangeReader, subscription: RedisSubscription)]) {
        let (events, continuation) = AsyncStream.makeStream(
            of: Event.self,
            bufferingPolicy: .bufferingNewest(Self.buffering)
        )
        self.init(events: events, continuation: continuation)
        continuation.onTermination = { _ in for source in sources { source.subscription.cancel() } }
        for (index, source) in sources.enumerated() {
            Task {
                var reader = source.reader
                let subscription = source.subscription
                for await event in subscription.events {
                    let (channel, payload): ([UInt8], [UInt8])
                    switch event {
                    case .gap:
                        if index == 0 { continuation.yield(.gap) }
                        continue
                    case .message(let bytes): (channel, payload) = (Array(subscription.channel.utf8), bytes)
                    case .matched(let matched, let bytes): (channel, payload) = (matched, bytes)
                    }
                    var hasDropped = false
                    for change in reader.changes(on: channel, payload)
                    where name?.utf8.elementsEqual(change.name.utf8) ?? true {
                        if case .dropped = continuation.yield(.changed(change)) { hasDropped = true }
                    }
                    if hasDropped { continuation.yield(.gap) }
                }
                continuation.finish()
            }
        }
    }

    /// Stops listening; `events` ends.
    package func cancel() { continuation.finish() }
}
