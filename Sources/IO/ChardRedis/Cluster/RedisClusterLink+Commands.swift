import ChardIO
import DequeModule

/// Who gets which commands, and what becomes of them there.
extension RedisClusterLink {
    /// Sends commands to the nodes that have their slots, those of one node together.
    func send(_ units: [RedisClusterUnit], of batch: RedisClusterBatch) {
        var groups: [(node: RedisClusterNode?, units: [RedisClusterUnit])] = []
        for unit in units {
            let node = if let slot = unit.slot { owners[slot] } else { anyNode }
            if let index = groups.firstIndex(where: { $0.node === node }) {
                groups[index].units.append(unit)
            } else {
                groups.append((node, [unit]))
            }
        }
        for group in groups { send(group.units, of: batch, to: group.node) }
    }

    private var anyNode: RedisClusterNode? { nodes.first { $0.isOwner && $0.connection.isReady } }

    private func send(_ units: [RedisClusterUnit], of batch: RedisClusterBatch, to node: RedisClusterNode?) {
        guard let node, node.connection.isReady else { return park(units, of: batch, because: absence(of: node)) }
        let replies = units.reduce(0) { $0 + $1.replies.count }
        let errand = RedisClusterNode.Errand.commands(units, of: batch, isAsking: false)
        give(errand, batch.commands(units), replies: replies, wantValues: batch.wantValues, to: node)
    }

    func give(
        _ errand: RedisClusterNode.Errand,
        _ bytes: [UInt8],
        replies: Int,
        wantValues: Bool,
        to node: RedisClusterNode
    ) {
        node.errands.append(errand)
        node.lastUse = .now
        node.connection.append(bytes, replies: replies, token: 0, wantValues: wantValues)
    }

    private func absence(of node: RedisClusterNode?) -> RedisError {
        guard let node else {
            return .notConnected(
                endpoint: endpoint,
                reason: knowsSlots ? "no node serves the key's slot" : "still connecting"
            )
        }
        if case .down(let error) = node.connection.state { return error }
        return .notConnected(endpoint: node.connection.endpoint, reason: "still connecting")
    }

    /// Sends again what had to wait. What nobody waits for any more is dropped.
    func sendParked(now: MonotonicTime) {
        nextRetry = .distantFuture
        let items = parked
        parked = []
        for item in items {
            if let waiter = item.batch.waiter, waiter.isFinished || waiter.deadline <= now {
                let error =
                    item.batch.hasBegun ? RedisError.lost(endpoint: endpoint, reason: "\(item.reason)") : item.reason
                waiter.finish(.failure(error))
                lose(item.units, of: item.batch, written: false)
            } else {
                send(item.units, of: item.batch)
            }
        }
        flush()
    }

    // MARK: Answers

    func take(_ answer: RedisBatchReply, from node: RedisClusterNode) {
        guard let errand = node.errands.popFirst() else { return }
        switch (errand, answer.outcome) {
        case (.slots, _): takeSlots(answer, from: node)
        case (.commands(let units, let batch, _), .lost(written: false)):
            park(units, of: batch, because: absence(of: node))
        case (.commands(let units, let batch, _), .lost): lose(units, of: batch, written: true)
        case (.commands(let units, let batch, let isAsking), .answered):
            take(answer, to: units, of: batch, from: node, first: isAsking ? 1 : 0)
            finish(batch)
        }
    }

    private func take(
        _ answer: RedisBatchReply,
        to units: [RedisClusterUnit],
        of batch: RedisClusterBatch,
        from node: RedisClusterNode,
        first: Int
    ) {
        let errors = answer.errors.reduce(into: [:]) { $0[$1.index] = $1.error }
        var place = first
        var moved: [RedisClusterUnit] = []
        for unit in units {
            let range = place..<(place + unit.replies.count)
            place = range.upperBound
            let redirection =
                errors.isEmpty
                ? nil : range.lazy.compactMap { errors[$0].flatMap { RedisRedirection($0, from: node.address) } }.first
            switch redirection {
            case nil: batch.take(unit, from: range.lowerBound, of: answer, errors: errors)
            case .moved(let slot, let address):
                owners[slot] = self.node(at: address)
                owners[slot]?.isOwner = true
                moved.append(unit)
            case .ask(let address): ask(unit, of: batch, at: self.node(at: address))
            case .later:
                let error = range.lazy.compactMap { errors[$0] }.first
                park([unit], of: batch, because: .server(error ?? RedisServerError(code: "TRYAGAIN", message: "")))
            }
        }
        batch.take(nulls: answer.nullCount)
        guard !moved.isEmpty else { return }
        // Others may have moved with it.
        nextQuestion = min(nextQuestion, MonotonicTime.now.advanced(byNanoseconds: Pace.retry))
        send(moved, of: batch)
        flush()
    }

    /// Sends a command to the node that its slot is moving to.
    private func ask(_ unit: RedisClusterUnit, of batch: RedisClusterBatch, at node: RedisClusterNode) {
        guard node.connection.isReady else { return park([unit], of: batch, because: absence(of: node)) }
        let errand = RedisClusterNode.Errand.commands([unit], of: batch, isAsking: true)
        let bytes = RedisCommand("ASKING").bytes + batch.bytes[unit.bytes]
        give(errand, bytes, replies: 1 + unit.replies.count, wantValues: batch.wantValues, to: node)
        node.connection.flush()
    }
}
