public import CeleryProtocol

/// An unfinished run that keeps a periodic task from running again, because of its `overlap` setting.
public struct BeatBlocker: Sendable, Hashable, CustomStringConvertible {
    /// The run's task ID.
    public var id: String
    /// When the run was sent.
    public var sent: Timestamp
    /// The run's state: `sent`, `queued`, `delayed`, `parked`, `reserved`, `running`, `process`, `unconfirmed` or
    /// `missing`.
    public var state: String
    /// The state as a phrase, such as "is running on celery@host".
    public var whereabouts: String

    init(_ run: CurrentRun) {
        id = run.id
        state = run.state.rawValue
        whereabouts = run.whereabouts
        sent = Timestamp(microsecondsSince1970: Int64(exactly: (run.sent * 1_000_000).rounded()) ?? 0)
    }

    public var description: String { "run \(id) \(whereabouts)" }
}
