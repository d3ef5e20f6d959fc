import ChardIO

/// Which nodes there are, and who has which slot.
extension RedisClusterLink {
    /// The node with that address; one that is new is connected.
    func node(at address: ServerAddress) -> RedisClusterNode {
        if let node = nodes.first(where: { $0.address == address }) { return node }
        let own = RedisURL(
            endpoint: .tcp(host: address.host, port: address.port),
            user: url.user,
            password: url.password,
            tls: url.tls
        )
        var options = options
        // Another node takes over within seconds, and this one comes back as its replica.
        options.backoff.longest = min(options.backoff.longest, .seconds(1))
        let connection = RedisConnection(url: own, location: .exactly(address), options: options, waker: waker)
        let node = RedisClusterNode(address, connection)
        connection.handler = { [unowned self, unowned node] in take($0, from: node) }
        connection.onStateChange = { [unowned self] in nodeChanged(to: $0) }
        nodes.append(node)
        waker.wake()
        return node
    }

    private func nodeChanged(to state: RedisConnectionState) {
        let now = MonotonicTime.now
        switch state {
        case .ready:
            if !knowsSlots { nextQuestion = now }
            if !parked.isEmpty { nextRetry = now }
        case .starting, .down:
            nextQuestion = min(nextQuestion, now.advanced(byNanoseconds: Pace.retry))
        }
        updateState()
    }

    /// Asks one node after the other; without any, those that the settings name are tried.
    func askForSlots(now: MonotonicTime) {
        nextQuestion = now.advanced(byNanoseconds: questionPauses.next())
        let ready = nodes.filter(\.connection.isReady)
        guard !ready.isEmpty else {
            for seed in seeds { _ = node(at: seed) }
            return
        }
        questions += 1
        let node = ready[questions % ready.count]
        give(.slots, RedisCommand("CLUSTER", "SLOTS").bytes, replies: 1, wantValues: true, to: node)
        node.connection.flush()
    }

    /// The nodes that the settings name, or where service discovery has found them.
    private var seeds: [ServerAddress] { ServerDirectory.shared.places(of: url.servers, .redis) }

    func takeSlots(_ answer: RedisBatchReply, from node: RedisClusterNode) {
        guard answer.outcome == .answered, answer.errors.isEmpty, let value = answer.values.first,
            let ranges = RedisSlotRange.list(value, from: node.address), !ranges.isEmpty
        else {
            if let error = answer.firstError { refuse(error, at: node) }
            return
        }
        for node in nodes { node.isOwner = false }
        owners = Array(repeating: nil, count: RedisSlot.count)
        for range in ranges {
            let owner = self.node(at: range.node)
            owner.isOwner = true
            for slot in range.slots { owners[slot] = owner }
        }
        knowsSlots = true
        if !parked.isEmpty { nextRetry = .now }
        if parked.isEmpty, nodes.allSatisfy({ !$0.isOwner || $0.connection.isReady }) {
            nextQuestion = .distantFuture
            questionPauses.reset()
        }
        updateState()
    }

    /// A server that is no part of a cluster says so.
    private func refuse(_ error: RedisServerError, at node: RedisClusterNode) {
        node.connection.drop(
            reason: "cannot read the cluster's slot map (\(error)); for a standalone Redis, use redis://"
        )
    }

    /// Ends the connections to nodes that have had no slots and no use for a while.
    func closeIdle(now: MonotonicTime) {
        guard knowsSlots, nodes.contains(where: { !$0.isOwner }) else { return }
        let isOver = { (node: RedisClusterNode) in
            !node.isOwner && node.errands.isEmpty && node.lastUse.advanced(byNanoseconds: Pace.idle) <= now
        }
        let ended = nodes.filter(isOver)
        guard !ended.isEmpty, nodes.contains(where: { $0.isOwner && $0.connection.isReady }) else { return }
        nodes.removeAll(where: isOver)
        for node in ended { node.connection.shutDown() }
    }
}
