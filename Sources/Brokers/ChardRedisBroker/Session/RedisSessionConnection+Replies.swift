import CeleryProtocol
import ChardIO
import ChardRedis
import DequeModule

/// Handling the replies of a round, and delivering the messages in them.
extension RedisSessionConnection {
    /// The reply of `settle.lua` to one consumer's fetch.
    private struct FetchReply {
        /// The number of values before the messages.
        private static let headerLength = 3

        private let values: [RedisValue]

        init?(_ reply: RedisValue) {
            guard let values = reply.array, values.count >= Self.headerLength else { return nil }
            self.values = values
        }

        var next: RedisScripts.Next { RedisScripts.Next(rawValue: values[0].integer ?? 0) ?? .fetch }

        /// Nil if the queue has no delayed message.
        var timeUntilDue: Duration? {
            guard let milliseconds = values[1].integer, milliseconds >= 0 else { return nil }
            return .milliseconds(milliseconds)
        }

        /// How many of the first messages were delayed, and have become due.
        var dueCount: Int { values[2].integer ?? 0 }
        var messageCount: Int { values.count - Self.headerLength }
        var messages: ArraySlice<RedisValue> { values.dropFirst(Self.headerLength) }
        var byteCount: Int { values.reduce(0) { $0 + ($1.bytes?.count ?? 0) } }
    }

    /// The longest time until a consumer looks for due messages again.
    private static let maxDueCheckDelay = Duration.seconds(60)

    /// Handles what has arrived and what is due. Sets `failure` if the sockets fail.
    func receive(now: MonotonicTime, isReadable: Bool) {
        guard let link else { return }
        do throws(BrokerError) {
            if isReadable { try link.io { (stream) throws(RedisError) in try stream.receive() } }
            while let reply = link.stream.takeReply() { try handle(reply, from: link) }
            if !round.isEmpty {
                try link.io { (stream) throws(RedisError) in try stream.checkSilence(since: roundStart) }
            }

            try receiveBroadcasts(isReadable: isReadable)
            for consumer in consumers where consumer.nextDueCheck <= now { consumer.noteDueTimeReached() }

            guard now >= upkeep.nextRestore else { return }
            try loggingRefusal { () throws(BrokerError) in try restoreOverdueMessages(now) }
        } catch {
            fail(error)
        }
    }

    /// Runs `body`, and only logs its error unless that ends the connection.
    private func loggingRefusal(_ body: () throws(BrokerError) -> Void) throws(BrokerError) {
        do throws(BrokerError) {
            try body()
        } catch {
            guard !error.endsConnection else { throw error }
            logger.warning("\(error)")
        }
    }

    /// Handles the reply to the first step of the round, and removes that step.
    func handle(_ reply: RedisValue, from link: RedisBrokerLink) throws(BrokerError) {
        guard let step = round.first else {
            _ = try link.checked(reply, "talking to \(url)")
            throw BrokerError(kind: .unavailable, attempt: "talking to \(url)", reason: "received an unexpected reply")
        }

        switch step {
        case .settle(let sent, let fetches):
            // After an error the step stays in the round, so that its settlements are sent again.
            if let replies = try link.checked(reply, "fetching messages from \(url)").array {
                complete(sent, fetches: fetches, replies: replies)
            } else {
                postponeUntilLeaseIsRestored(sent, fetches: fetches)
            }
        case .operation:
            // Repeating it would fail again. A consumer that was not registered is cancelled by its first fetch.
            try loggingRefusal { () throws(BrokerError) in _ = try link.checked(reply, "updating a consumer") }
        case .waiter(let done):
            done()
        case .command(let done):
            done(Result { () throws(BrokerError) in try link.checked(reply, "talking to \(url)") })
        case .listCheck(let idle):
            let mayHaveMessages = reply.integer != 0
            if mayHaveMessages { for consumer in idle { consumer.wantsFetch = true } }
        case .renewal:
            handleRenewal(try link.checked(reply, "renewing the lease at \(url)"))
        case .extended(let time):
            let wasExtended = reply.integer == 1
            if wasExtended { noteRenewal(at: time) } else { upkeep.requestFullRenewal() }
        case .expiredLeases:
            if reply.integer != 0 { upkeep.requestFullRenewal() }
        case .role:
            try checkMaster(role: reply, on: link)
        case .statistics:
            upkeep.noteStatistics(reply.text ?? "")
        case .ignored:
            break
        }

        round.removeFirst()
        if round.isEmpty, leaseState != .held { try recoverLease(on: link) }
    }

    // MARK: Settlements and fetches

    /// Keeps the work of a call that Redis has not carried out, because it did not find the lease.
    private func postponeUntilLeaseIsRestored(_ sent: Settlements, fetches: [Fetch]) {
        settlements.merge(sent)
        let unanswered = fetches.map(\.consumer).filter { $0.fetchID != nil && !$0.isCancelled }
        singleFetches = unanswered + singleFetches
        leaseState = .missing
    }

    /// Forgets the messages that Redis has settled, and delivers those that it has sent.
    private func complete(_ sent: Settlements, fetches: [Fetch], replies: [RedisValue]) {
        for serial in [sent.acknowledged, sent.front, sent.back].joined() { copies[serial] = nil }
        confirmedStarts += sent.starting

        let heldCount = sharedWindow.heldCount
        for (fetch, reply) in zip(fetches, replies) {
            if let reply = FetchReply(reply) { complete(fetch, with: reply) }
        }
        if sharedWindow.heldCount == heldCount { sharedWindow.noteEmptyFetch(of: fetches) }

        for channel in sent.pings where channels[channel] != nil { post(.pong(channel: channel)) }
    }

    /// Delivers the messages that one consumer has fetched, and schedules its next fetch.
    private func complete(_ fetch: Fetch, with reply: FetchReply) {
        let consumer = fetch.consumer
        let count = reply.messageCount
        guard !consumer.isCancelled else {
            settlements.front += fetch.firstSerial..<fetch.firstSerial + count
            return
        }

        let size = reply.byteCount
        if bytes.isEmpty { bytes.reserveCapacity(size) }
        deliverMessages(of: reply, for: fetch)

        if let id = consumer.fetchID {
            if count == 0 { post(.fetchedNothing(id: id)) }
            return
        }

        let queuedCount = count - reply.dueCount
        let next = reply.next
        consumer.noteBatch(count: count, bytes: size)
        consumer.window?.noteFetch(of: consumer, count: queuedCount)
        let wasSkipped = next == .fetch && queuedCount == 0
        consumer.skippedFetches = wasSkipped ? consumer.skippedFetches + 1 : 0
        schedule(next, for: consumer, timeUntilDue: reply.timeUntilDue)
    }

    private func deliverMessages(of reply: FetchReply, for fetch: Fetch) {
        let consumer = fetch.consumer
        let dueCount = reply.dueCount
        for (offset, value) in reply.messages.enumerated() {
            let serial = fetch.firstSerial + offset
            let isDue = offset < dueCount
            var held: RedisChannel.Held?
            if consumer.needsAcknowledgement {
                consumer.countHeld(1, isDue: isDue)
                held = RedisChannel.Held(serial: serial, consumer: consumer, isDue: isDue)
            } else {
                settlements.acknowledged.append(serial)
            }
            deliver(value.bytes ?? [], from: consumer.queue, on: consumer.channel, held: held)
        }
    }

    private func schedule(_ next: RedisScripts.Next, for consumer: RedisConsumer, timeUntilDue: Duration?) {
        var dueCheckDelay = Self.maxDueCheckDelay
        if let timeUntilDue { dueCheckDelay = min(dueCheckDelay, timeUntilDue) }

        consumer.isInLine = next == .wait || next == .watch
        switch next {
        case .fetch:
            consumer.wantsFetch = true
            if timeUntilDue != nil { consumer.nextDueCheck = .now.advanced(by: dueCheckDelay) }
        case .wait:
            break
        case .watch:
            consumer.isWatching = true
            consumer.isTracked = false
            if !isTrackingKeys { consumer.nextPoll = nextPoll }
            consumer.nextDueCheck = .now.advanced(by: dueCheckDelay)
        case .cancel:
            cancel(consumer)
            post(.consumerCancelled(channel: consumer.channel.number))
        }
    }

    /// Adds a message to the batch that the delegate gets next.
    func deliver(_ json: [UInt8], from queue: String, on channel: RedisChannel, held: RedisChannel.Held?) {
        let parts = reader.append(json, from: queue, to: &bytes)
        if let held { copies[held.serial] = Copy(json: json, consumer: held.consumer, priority: parts.priority) }
        let tag = channel.nextTag(for: held)
        let receipt = held.map { lease.receipt($0.serial) }
        var delivery = BrokerDelivery(parts, channel: channel.number, tag: tag, receipt: receipt)
        if let id = held?.consumer.fetchID {
            delivery.origin = .fetch(id: id)
        } else if let held {
            delivery.origin = held.isDue ? .due : .queue
        }
        deliveries.append(delivery)
    }
}
