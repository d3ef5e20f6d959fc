package import CeleryProtocol
import ChardRedis

/// Where the states of tasks go, for everything that is not on a worker's hot path.
///
/// The states that end a run go to Redis by way of the outbox, many with one write; any other backend stores them here,
/// one by one, before the message is acknowledged.
package protocol ResultBackend: Sendable {
    /// Stores a state; returns when it is safe.
    ///
    /// - Parameter message: The message of the task; nil when somebody else than its worker stores the state.
    func store(_ document: ResultDocument, for message: TaskMessage?) async throws

    /// - Throws: When the backend cannot count the parts of a chord, what Celery's would raise.
    func ensureChordsAllowed() throws(ExceptionRecord)
}

extension RedisResults {
    /// Drops what is stored under an id (`celery/backends/base.py`, forget).
    package func forget(_ id: String) async throws {
        _ = try await client.send(RedisCommand("DEL", key: commands.key(of: id)))
        try await FailedMessages(self).remove(id)
    }
}

extension ExceptionRecord {
    package static var chordsNotSupportedByRPC: ExceptionRecord {
        .builtin(
            "NotImplementedError",
            "The \"rpc\" result backend does not support chords!\n\nNote that a group chained with a task is also "
                + "upgraded to be a chord,\nas this pattern requires synchronization.\n\nResult backends that "
                + "supports chords: Redis, Database, Memcached, and more."
        )
    }
}
