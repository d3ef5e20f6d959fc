import CeleryProtocol
import ChardIO
import ChardRedis
import DequeModule

/// Sending a round of commands, and handling its replies.
extension RedisSessionConnection {
    /// The serial numbers of settled deliveries.
    struct Settlements {
        var acknowledged: [Int] = []
        /// The deliveries that are acknowledged, and whose tasks wait for the reply.
        var starting: [Int] = []
        /// The deliveries that return to the front of their list.
        var front: [Int] = []
        /// The deliveries that go to the back of their list.
        var back: [Int] = []
        /// The channels that get a `pong` when Redis has these settlements.
        var pings: [UInt16] = []

        var hasMessages: Bool { !acknowledged.isEmpty || !starting.isEmpty || !front.isEmpty || !back.isEmpty }

        mutating func merge(_ other: Settlements) {
            acknowledged += other.acknowledged
            starting += other.starting
            front += other.front
            back += other.back
            pings += other.pings
        }
    }

    /// One consumer's request in a call of `settle.lua`.
    struct Fetch {
        let consumer: RedisConsumer
        /// The serial number of the first message in the reply.
        let firstSerial: Int
        let wanted: Int
    }

    /// One command of a round, with what is needed to handle its reply.
    enum Step {
        case settle(Settlements, [Fetch])
        case operation(ScriptCall)
        case waiter(@Sendable () -> Void)
        /// Counts which lists of these idle consumers exist.
        case listCheck([RedisConsumer])
        case renewal
        /// Whether an idle lease was extended, at this time by Redis's clock.
        case extended(from: Int)
        case expiredLeases
        case role
        case statistics
        case ignored
    }

    /// A call costs Redis as much as ten messages, so under a backlog the rounds are this far apart.
    private static let spacing = Duration.milliseconds(2)

    /// The messages of a fetch follow the next step, the time until a delayed message is due, and the number of due messages.
    private static let fetchHeaderLength = 3

    // MARK: Sending

    /// Starts a round, if none is under way and there is anything to send.
    func flush(fetching: Bool = true) {
        guard round.isEmpty, let link else { return }
        let now = MonotonicTime.now
        let hasEnoughWork = fetching && mayWait(at: now)
        if hasEnoughWork, settlements.starting.isEmpty { return }

        if operations.isEmpty { settlements.front += exchange(&requeuedAfterOperations, with: []) }
        if !fetching || upkeep.quietTime(at: now) == nil {
            // A consumer must be registered before it fetches, and its messages must be back before it leaves.
            appendSettlement(fetching: fetching && !hasEnoughWork && operations.isEmpty, to: link)
            for call in operations { append(call, .operation(call), to: link) }
            if !operations.isEmpty { operations = [] }
            while let done = waiters.popLast() { append(RedisCommand("PING"), .waiter(done), to: link) }
        }
        if fetching {
            appendTracking(to: link)
            appendListCheck(for: consumers.filter { $0.nextPoll <= now }, to: link)
        }
        if now >= upkeep.next { appendUpkeep(now, to: link) }

        guard !round.isEmpty else { return }
        roundStart = now
        do { try link.flush() } catch { fail(error) }
    }

    /// Whether the next fetch can wait, because the last round was recent and the consumers have enough work.
    private func mayWait(at now: MonotonicTime) -> Bool {
        now < roundStart.advanced(by: Self.spacing) && settlements.front.isEmpty && operations.isEmpty
            && requests.isEmpty && consumers.contains(where: \.hasEnoughWork)
            && consumers.allSatisfy { $0.hasEnoughWork || !$0.needsFetch }
    }

    func append(_ call: ScriptCall, _ step: Step, to link: RedisBrokerLink) {
        link.append(call)
        round.append(step)
    }

    func append(_ command: RedisCommand, _ step: Step, to link: RedisBrokerLink) {
        link.append(command)
        round.append(step)
    }

    private func appendSettlement(fetching: Bool, to link: RedisBrokerLink) {
        var hasFetches: Bool { !requests.isEmpty || consumers.contains(where: \.needsFetch) }
        guard settlements.hasMessages || (fetching && hasFetches) else {
            for channel in exchange(&settlements.pings, with: []) { post(.pong(channel: channel)) }
            return
        }

        let sent = exchange(&settlements, with: Settlements())
        var call = ScriptCall(broker.scripts.settle)
        call.add(lease.id)
        call.add(sent.acknowledged.count + sent.starting.count)
        call.add(sent.front.count)
        call.add(sent.back.count)
        for serial in sent.acknowledged + sent.starting { call.add(receipt: serial, of: lease) }
        // The newest first, so that the oldest ends up at the front.
        for serial in sent.front.sorted(by: >) + sent.back { call.add(receipt: serial, of: lease) }

        var fetchers = fetching ? sharedWindow.fetchers(among: consumers) : []
        if fetching, !requests.isEmpty { fetchers += exchange(&requests, with: []) }
        let fetches = fetchers.map { addFetch(of: $0, to: &call) }
        append(call, .settle(sent, fetches), to: link)
    }

    private func addFetch(of consumer: RedisConsumer, to call: inout ScriptCall) -> Fetch {
        let isOnce = consumer.fetchID != nil
        let wanted = isOnce ? 1 : consumer.wanted
        let dueWanted = isOnce ? 0 : consumer.dueWanted
        let firstSerial = lease.reserve(wanted + dueWanted)

        call.add(consumer.queue)
        call.add(wanted)
        call.add(dueWanted)
        call.add(firstSerial)
        call.add(fetchMode(of: consumer))
        call.add(consumer.recordEnd)
        if let window = consumer.window { call.add(window.room) } else { call.add("") }
        if consumer.window?.keepsKombuOrder == true { call.add(consumer.priority) } else { call.add("") }

        consumer.wantsFetch = false
        consumer.hasDueMessages = false
        consumer.isWatching = false
        consumer.nextDueCheck = .distantFuture
        consumer.nextPoll = .distantFuture
        consumer.isHeldBack = false
        return Fetch(consumer: consumer, firstSerial: firstSerial, wanted: wanted)
    }

    /// The `mode` of a request in `settle.lua`.
    private func fetchMode(of consumer: RedisConsumer) -> String {
        if consumer.fetchID != nil { return "once" }
        if consumer.isExclusive { return "exclusive" }
        return listener?.canBeWoken == true ? "shared" : "polling"
    }

    /// Redis reports the next change of the keys that `EXISTS` reads. Its reply covers the time since the fetch.
    private func appendTracking(to link: RedisBrokerLink) {
        guard listener?.isTracking == true, consumers.contains(where: { $0.isWatching && !$0.isTracked }) else {
            return
        }
        let watchers = consumers.filter { $0.isWatching && !$0.isTracked }
        for consumer in watchers { consumer.isTracked = true }
        append(RedisCommand("CLIENT", "CACHING", "YES"), .ignored, to: link)
        append(RedisCommand("EXISTS", arguments: watchers.flatMap(\.lists)), .listCheck(watchers), to: link)
    }

    /// One command shows whether a fetch, which takes ten, is worth it.
    func appendListCheck(for idle: [RedisConsumer], to link: RedisBrokerLink) {
        guard !idle.isEmpty else { return }
        var keys = idle.flatMap(\.lists)
        for consumer in idle {
            if !isWokenWhenDue(consumer) { keys.append(broker.keys.delayed(consumer.queue)) }
            if consumer.nextPoll != .distantFuture { consumer.nextPoll = nextPoll }
        }
        append(RedisCommand("EXISTS", arguments: keys), .listCheck(idle), to: link)
    }

    func isWokenWhenDue(_ consumer: RedisConsumer) -> Bool { consumer.isWatching && listener?.canBeWoken == true }

    private var nextPoll: MonotonicTime { .now.advanced(by: broker.keys.settings.pollingInterval) }

    /// Waits until Redis has all settlements and operations, or the sockets have failed.
    func finishRounds() {
        while let link {
            if round.isEmpty {
                guard settlements.hasMessages || !operations.isEmpty else { return }
                flush(fetching: false)
                continue
            }
            do { try handle(try link.nextReply(), link) } catch { fail(error) }
            wake()
        }
    }

    // MARK: Receiving

    /// Handles what has arrived and what is due. Sets `failure` if the sockets fail.
    func receive(now: MonotonicTime, isReadable: Bool) {
        guard let link else { return }
        do throws(BrokerError) {
            if isReadable { try link.io { (stream) throws(RedisError) in try stream.receive() } }
            while let reply = link.stream.takeReply() { try handle(reply, link) }
            if !round.isEmpty {
                try link.io { (stream) throws(RedisError) in try stream.checkSilence(since: roundStart) }
            }
            try receiveBroadcasts(isReadable: isReadable)
            for consumer in consumers where consumer.nextDueCheck <= now {
                consumer.hasDueMessages = true
                consumer.nextDueCheck = .distantFuture
            }
            guard now >= upkeep.nextRestore else { return }
            do throws(BrokerError) {
                try restoreOverdueMessages(now)
            } catch  where !error.endsConnection {
                logger.warning("\(error)")
            }
        } catch {
            fail(error)
        }
    }

    /// The latest time for the next turn.
    func deadline(after now: MonotonicTime) -> MonotonicTime {
        // Only a silent server leaves a round unfinished.
        guard round.isEmpty else { return now.advanced(by: .milliseconds(250)) }
        let spaced = roundStart.advanced(by: Self.spacing)
        if now < spaced, consumers.contains(where: \.hasEnoughWork) { return spaced }
        if upkeep.yieldsToCelery { return upkeep.quietTime(at: now) ?? now.advanced(by: .milliseconds(25)) }
        return consumers.reduce(upkeep.next) { min($0, $1.nextDueCheck, $1.nextPoll) }
    }

    private func handle(_ reply: RedisValue, _ link: RedisBrokerLink) throws(BrokerError) {
        guard let step = round.first else {
            _ = try link.checked(reply, "talking to \(url)")
            throw BrokerError(kind: .unavailable, attempt: "talking to \(url)", reason: "received an unexpected reply")
        }
        switch step {
        case .settle(let sent, let fetches):
            // After an error the step stays in the round, so that its settlements are sent again.
            if let replies = try link.checked(reply, "fetching messages from \(url)").array {
                settled(sent, fetches: fetches, replies: replies)
            } else {
                settlements.merge(sent)
                requests = fetches.map(\.consumer).filter { $0.fetchID != nil && !$0.isCancelled } + requests
                leaseState = .missing
            }
        case .operation:
            do throws(BrokerError) {
                _ = try link.checked(reply, "updating a consumer")
            } catch  where !error.endsConnection {
                // Repeating it would fail again. A consumer that was not registered is cancelled by its first fetch.
                logger.warning("\(error)")
            }
        case .waiter(let done): done()
        case .listCheck(let idle):
            if reply.integer != 0 { for consumer in idle { consumer.wantsFetch = true } }
        case .renewal: renewed(try link.checked(reply, "renewing the lease at \(url)"))
        case .extended(let time): if reply.integer == 1 { noteRenewal(at: time) } else { upkeep.requestFullRenewal() }
        case .expiredLeases: if reply.integer != 0 { upkeep.requestFullRenewal() }
        case .role: try checkMaster(reply, link)
        case .statistics: upkeep.noteStatistics(reply.text ?? "")
        case .ignored: break
        }
        round.removeFirst()
        if round.isEmpty, leaseState != .held { try recoverLease(on: link) }
    }

    private func settled(_ sent: Settlements, fetches: [Fetch], replies: [RedisValue]) {
        for serial in [sent.acknowledged, sent.front, sent.back].joined() { copies[serial] = nil }
        confirmedStarts += sent.starting

        let heldCount = sharedWindow.heldCount
        for (fetch, reply) in zip(fetches, replies) { received(reply.array ?? [], fetch) }
        if sharedWindow.heldCount == heldCount { sharedWindow.noteEmptyFetch(of: fetches) }

        for channel in sent.pings where channels[channel] != nil { post(.pong(channel: channel)) }
    }

    /// Delivers the messages that one consumer has fetched. `settle.lua` describes the reply.
    private func received(_ reply: [RedisValue], _ fetch: Fetch) {
        guard reply.count >= Self.fetchHeaderLength else { return }
        let consumer = fetch.consumer
        let count = reply.count - Self.fetchHeaderLength
        let dueCount = reply[2].integer ?? 0
        guard !consumer.isCancelled else {
            settlements.front += fetch.firstSerial..<fetch.firstSerial + count
            return
        }

        let size = reply.reduce(0) { $0 + ($1.bytes?.count ?? 0) }
        if bytes.isEmpty { bytes.reserveCapacity(size) }
        for (offset, value) in reply.dropFirst(Self.fetchHeaderLength).enumerated() {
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

        if let id = consumer.fetchID {
            if count == 0 { post(.fetchedNothing(id: id)) }
            return
        }

        consumer.noteBatch(count: count, bytes: size)
        consumer.window?.noteFetch(of: consumer, count: count - dueCount)
        let next = RedisScripts.Next(rawValue: reply[0].integer ?? 0) ?? .fetch
        let wasSkipped = next == .fetch && count == dueCount
        consumer.skippedFetches = wasSkipped ? consumer.skippedFetches + 1 : 0
        schedule(next, for: consumer, millisecondsUntilDue: reply[1].integer ?? -1)
    }

    /// - Parameter millisecondsUntilDue: Negative if the queue has no delayed message.
    private func schedule(_ next: RedisScripts.Next, for consumer: RedisConsumer, millisecondsUntilDue: Int) {
        let hasDelayedMessage = millisecondsUntilDue >= 0
        var pause = Duration.seconds(60)
        if hasDelayedMessage { pause = min(pause, .milliseconds(millisecondsUntilDue)) }

        consumer.isInLine = next == .wait || next == .watch
        switch next {
        case .fetch:
            consumer.wantsFetch = true
            if hasDelayedMessage { consumer.nextDueCheck = .now.advanced(by: pause) }
        case .wait:
            break
        case .watch:
            consumer.isWatching = true
            consumer.isTracked = false
            if listener?.isTracking != true { consumer.nextPoll = nextPoll }
            consumer.nextDueCheck = .now.advanced(by: pause)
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
