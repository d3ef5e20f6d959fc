import ChardIO
import DequeModule

/// The connection to one node of a cluster, and what it has been given.
final class RedisClusterNode {
    enum Errand {
        case slots
        case commands([RedisClusterUnit], of: RedisClusterBatch, isAsking: Bool)
    }

    let address: ServerAddress
    let connection: RedisConnection
    /// What it has not answered, in order.
    var errands = Deque<Errand>()
    /// Whether the cluster says that it has slots.
    var isOwner = false
    /// When it was last sent something.
    var lastUse: MonotonicTime

    init(_ address: ServerAddress, _ connection: RedisConnection) {
        self.address = address
        self.connection = connection
        lastUse = .now
    }
}
