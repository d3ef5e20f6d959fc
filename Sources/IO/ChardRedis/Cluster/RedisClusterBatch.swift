/// A batch on its way through a cluster: its parts go out and come back by themselves.
final class RedisClusterBatch {
    let bytes: [UInt8]
    let wantValues: Bool
    let waiter: RedisWaiter?
    private let replies: Int
    /// How many replies are still to come.
    private var missing: Int
    /// Whether a node has carried out some of it, or may have.
    private(set) var hasBegun = false
    private var isLost = false
    private var reply: RedisBatchReply

    init(_ bytes: [UInt8], replies: Int, token: UInt64, wantValues: Bool, waiter: RedisWaiter?) {
        self.bytes = bytes
        self.replies = replies
        self.wantValues = wantValues
        self.waiter = waiter
        missing = replies
        reply = RedisBatchReply(token: token, outcome: .answered)
        if wantValues { reply.values = Array(repeating: .null, count: replies) }
    }

    /// The commands of some units, one after the other.
    func commands(_ units: [RedisClusterUnit]) -> [UInt8] {
        let count = units.reduce(0) { $0 + $1.replies.count }
        if count == replies { return bytes }
        return units.flatMap { bytes[$0.bytes] }
    }

    /// Takes the replies to a unit.
    ///
    /// - Parameters:
    ///   - first: The place of the first of them in the node's answer.
    ///   - errors: The errors in that answer, by their place.
    func take(
        _ unit: RedisClusterUnit,
        from first: Int,
        of answer: RedisBatchReply,
        errors: [Int: RedisServerError]
    ) {
        hasBegun = true
        missing -= unit.replies.count
        guard wantValues || !errors.isEmpty else { return }
        for (offset, place) in unit.replies.enumerated() {
            if wantValues { reply.values[place] = answer.values[first + offset] }
            if let error = errors[first + offset] { reply.errors.append(.init(index: place, error: error)) }
        }
    }

    /// Nobody can say how many of them belong to which unit, and nobody asks.
    func take(nulls count: Int) { reply.nullCount += count }

    /// Some units will not be answered.
    func lose(_ units: [RedisClusterUnit], written: Bool) {
        isLost = true
        if written { hasBegun = true }
        missing -= units.reduce(0) { $0 + $1.replies.count }
    }

    /// What became of the whole; nil until that is known.
    var outcome: RedisBatchReply? {
        guard missing == 0 else { return nil }
        guard !isLost else { return RedisBatchReply(token: reply.token, outcome: .lost(written: hasBegun)) }
        var whole = reply
        if whole.errors.count > 1 { whole.errors.sort { $0.index < $1.index } }
        return whole
    }
}
