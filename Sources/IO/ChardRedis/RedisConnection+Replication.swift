import ChardIO

/// Redis answers before its replicas have a write, and whoever takes over from a master that dies does not know it
/// then. `WAIT` (redis.io) tells when they do; one stands behind all that is written in one go.
extension RedisConnection {
    func askForReplica() {
        isReplicationDue = false
        let patience = Int(RedisConnectionOptions.replicaPatience.nanoseconds / 1_000_000)
        append(RedisCommand("WAIT", 1, patience).bytes, replies: 1, wantValues: true, purpose: .replication)
    }

    /// Hands over what came before this answer. Without a replica that is in time, the next ones are not held for a
    /// while.
    func releaseHeld(_ answer: RedisBatchReply) {
        if answer.values.first?.integer ?? 0 < 1 { replicaMissing = .now.advanced(by: .seconds(10)) }
        let answers = held
        held = []
        for answer in answers { handler(answer) }
    }
}
