import Synchronization

/// The counts of connections and requests of a replica, which all event loops share.
final class ServerLoad: Sendable {
    let connections = Atomic(0)
    /// The requests in progress, including those whose client has left.
    let requests = Atomic(0)
    /// Whether the replica has been asked to shut down.
    let isStopping = Atomic(false)
}
