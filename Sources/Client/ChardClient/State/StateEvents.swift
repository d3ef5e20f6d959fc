import ChardState

/// A change of shared state.
public struct StateEvent: Sendable, Hashable {
    /// What has happened to the value.
    public enum Kind: String, Sendable, Hashable {
        case created, updated, deleted
        /// The time to live was changed. There is no event when a value expires.
        case expiryChanged = "expiry"
        /// A process has added to a metric.
        case counted
        /// Events were missed, because the connection was lost or the reader fell behind. Read the values again.
        case gap
    }

    /// The session's or agent's ID, the model's name, or `service:name` for a metric. Empty for a gap.
    public var id: String
    public var kind: Kind
    /// The version after the change, or the last version of a deleted value. 0 for metrics and gaps.
    public var version: Int
}

/// The changes since `watch` returned, for one reader.
///
/// The sequence ends when you call ``cancel()`` or cancel the reading task.
public struct StateEvents: AsyncSequence, Sendable {
    let watch: StateWatch

    public struct AsyncIterator: AsyncIteratorProtocol {
        var events: AsyncStream<StateWatch.Event>.Iterator

        public mutating func next(isolation actor: isolated (any Actor)?) async -> StateEvent? {
            switch await events.next(isolation: actor) {
            case nil: nil
            case .gap: StateEvent(id: "", kind: .gap, version: 0)
            case .changed(let change):
                StateEvent(
                    id: change.name,
                    kind: .init(rawValue: change.change.rawValue) ?? .gap,
                    version: change.version
                )
            }
        }

        @concurrent
        public mutating func next() async -> StateEvent? { await next(isolation: nil) }
    }

    public func makeAsyncIterator() -> AsyncIterator { AsyncIterator(events: watch.events.makeAsyncIterator()) }

    /// Stops listening.
    public func cancel() { watch.cancel() }
}
