import ChardIO

/// Redis answers before its replicas have a write, and whoever takes over from a master that dies does not know it
/// then. `WAIT` (redis.io) tells when they do; one stands behind all that is written in one go.
extension RedisConnection {
    /// In a manual failover, the master keeps accepting writes after a replica has been promoted, and then discards them.
    var watchesReplicas: Bool { if case .master = location { options.awaitsReplica } else { false } }

    func askForReplica() {
        isReplicationDue = false
        let patience = Int(RedisConnectionOptions.replicaPatience.nanoseconds / 1_000_000)
        let commands = [RedisCommand("WAIT", 1, patience)] + (watchesReplicas ? [RedisCommand("ROLE")] : [])
        append(commands.flatMap(\.bytes), replies: commands.count, wantValues: true, purpose: .replication)
    }

    /// Hands over what came before this answer. Without a replica that is in time, the next ones are not held for a
    /// while.
    func releaseHeld(_ answer: RedisBatchReply) {
        guard noteReplicas(in: answer) else { return }
        if answer.values.first?.integer ?? 0 < 1 { replicaMissing = .now.advanced(by: .seconds(10)) }
        let answers = held
        held = []
        for answer in answers { handler(answer) }
    }

    /// Counts the replicas between writes too. Otherwise one could attach and be promoted without ever being counted.
    func countReplicasIfDue(now: MonotonicTime) {
        guard isReady, nextReplicaCount <= now else { return }
        nextReplicaCount = .distantFuture
        append(RedisCommand("ROLE").bytes, replies: 1, wantValues: true, purpose: .role)
        flush()
    }

    /// Takes the number of replicas from an answer that ends with the reply to `ROLE`.
    ///
    /// - Returns: False if it has dropped the connection, because a replica has left.
    @discardableResult
    func noteReplicas(in answer: RedisBatchReply) -> Bool {
        guard let count = answer.values.last?.array?.last?.array?.count else { return true }
        nextReplicaCount = .now.advanced(by: .seconds(1))
        let previous = exchange(&replicaCount, with: count)
        if count > previous { replicaMissing = .now }
        guard count < previous else { return true }

        drop(reason: "a replica has disconnected, so the sentinels may have chosen a new master")
        // The sentinels need this long to agree. What was held is reported as lost, and is written again then.
        if case .waiting = phase { phase = .waiting(.now.advanced(by: .seconds(3))) }
        return false
    }
}
