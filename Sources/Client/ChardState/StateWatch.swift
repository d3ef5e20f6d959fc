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
    ///   - kind: The kind of item.
    ///   - name: The item to report; nil for all.
    ///   - keyPrefix: Precedes every channel's name.
    ///   - subscriptions: The first one reports gaps. All share one connection.
    init(_ kind: StateKind, name: String?, keyPrefix: String, _ subscriptions: [RedisSubscription]) {
        let (events, continuation) = AsyncStream.makeStream(
            of: Event.self,
            bufferingPolicy: .bufferingNewest(Self.buffering)
        )
        self.init(events: events, continuation: continuation)
        continuation.onTermination = { _ in for subscription in subscriptions { subscription.cancel() } }
        for (index, subscription) in subscriptions.enumerated() {
            Task {
                for await event in subscription.events {
                    let (channel, payload): ([UInt8], [UInt8])
                    switch event {
                    case .gap:
                        if index == 0 { continuation.yield(.gap) }
                        continue
                    case .message(let bytes): (channel, payload) = (Array(subscription.channel.utf8), bytes)
                    case .matched(let matched, let bytes): (channel, payload) = (matched, bytes)
                    }
                    let key = String(decoding: channel.dropFirst(keyPrefix.utf8.count), as: UTF8.self)
                    var hasDropped = false
                    for change in StateChange.all(kind: kind, channel: key, payload: payload)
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
