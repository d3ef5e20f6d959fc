import CeleryProtocol
import ChardIO
import ChardRedis
import DequeModule

/// Deciding when a round of commands starts, and sending it.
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
        /// The names of the records to delete.
        var endedRecords: [String] = []

        var hasMessages: Bool { !acknowledged.isEmpty || !starting.isEmpty || !front.isEmpty || !back.isEmpty }

        mutating func merge(_ other: Settlements) {
            acknowledged += other.acknowledged
            starting += other.starting
            front += other.front
            back += other.back
            pings += other.pings
            endedRecords += other.endedRecords
        }
    }

    /// One consumer's request in a call of `settle.lua`.
    struct Fetch {
        let consumer: RedisConsumer
        /// The serial number of the first message in the reply.
        let firstSerial: Int
        let wanted: Int
    }

    /// The `mode` of a request in `settle.lua`.
    private enum FetchMode: String {
        /// A single fetch, without a consumer.
        case once
        /// Only the oldest consumer of the queue gets messages.
        case exclusive
        /// Other consumers wake this one when it is idle.
        case shared
        /// The consumer cannot be woken, so it polls when it is idle.
        case polling
    }

    /// One command of a round, with what is needed to handle its reply.
    enum Step {
        case settle(Settlements, [Fetch])
        case operation(ScriptCall)
        case waiter(@Sendable () -> Void)
        case command(Completion)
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
    /// How often the session checks whether the server is still silent during a round.
    private static let silenceCheckInterval = Duration.milliseconds(250)
    /// The longest time between turns while the session yields to Celery, so that it notices each quiet phase.
    private static let yieldingInterval = Duration.milliseconds(25)

    // MARK: Sending

    /// Starts a round, if none is under way and there is anything to send.
    func flush(fetching: Bool = true) {
        guard round.isEmpty, let link else { return }
        let now = MonotonicTime.now
        let hasEnoughWork = fetching && canPostponeFetch(at: now)
        if hasEnoughWork, !isSettlementAwaited { return }

        if operations.isEmpty { settlements.front += exchange(&requeuedAfterOperations, with: []) }
        if !fetching || upkeep.quietTime(at: now) == nil {
            // A consumer must be registered before it fetches, and its messages must be back before it leaves.
            appendSettlement(fetching: fetching && !hasEnoughWork && operations.isEmpty, at: now, to: link)
            appendOperations(to: link)
        }
        if fetching {
            appendTracking(to: link)
            appendListCheck(for: consumers.filter { $0.nextPoll <= now }, to: link)
        }
        while let (command, done) = commands.popLast() { append(command, .command(done), to: link) }
        if now >= upkeep.next { appendUpkeep(now, to: link) }

        guard !round.isEmpty else { return }
        roundStart = now
        do { try link.flush() } catch { fail(error) }
    }

    /// Whether a task cannot start until Redis has the settlements: an early acknowledgement, or that of a partition.
    private var isSettlementAwaited: Bool {
        guard settlements.starting.isEmpty else { return true }
        return settlements.pings.contains { number in
            consumers.contains { $0.isExclusive && $0.channel.number == number }
        }
    }

    /// Whether the next fetch can wait, because the last round was recent and the consumers have enough work.
    private func canPostponeFetch(at now: MonotonicTime) -> Bool {
        guard now < roundStart.advanced(by: Self.spacing) else { return false }
        guard settlements.front.isEmpty, operations.isEmpty, singleFetches.isEmpty else { return false }
        guard consumers.contains(where: \.hasEnoughWork) else { return false }
        return consumers.allSatisfy { $0.hasEnoughWork || !$0.needsFetch }
    }

    func append(_ call: ScriptCall, _ step: Step, to link: RedisBrokerLink) {
        link.append(call)
        round.append(step)
    }

    func append(_ command: RedisCommand, _ step: Step, to link: RedisBrokerLink) {
        link.append(command)
        round.append(step)
    }

    /// Appends the pending operations, and then a `PING` for each waiter, whose reply shows that Redis has them.
    private func appendOperations(to link: RedisBrokerLink) {
        for call in operations { append(call, .operation(call), to: link) }
        if !operations.isEmpty { operations = [] }
        while let done = waiters.popLast() { append(RedisCommand("PING"), .waiter(done), to: link) }
    }

    private func appendSettlement(fetching: Bool, at now: MonotonicTime, to link: RedisBrokerLink) {
        var hasFetches: Bool { !singleFetches.isEmpty || consumers.contains(where: \.needsFetch) }
        // Under load, a deletion soon finds a call that it can join.
        let isDeletionDue = !settlements.endedRecords.isEmpty && now >= roundStart.advanced(by: Self.spacing)
        guard settlements.hasMessages || isDeletionDue || (fetching && hasFetches) else {
            for channel in exchange(&settlements.pings, with: []) { post(.pong(channel: channel)) }
            return
        }

        let sent = exchange(&settlements, with: Settlements())
        var call = ScriptCall(broker.scripts.settle)
        call.add(lease.id)
        call.add(sent.acknowledged.count + sent.starting.count)
        call.add(sent.front.count)
        call.add(sent.back.count)
        addRecords(of: sent, to: &call)
        for serial in sent.acknowledged + sent.starting { call.add(receipt: serial, of: lease) }
        // The newest first, so that the oldest ends up at the front.
        for serial in sent.front.sorted(by: >) + sent.back { call.add(receipt: serial, of: lease) }

        var fetchers = fetching ? sharedWindow.fetchers(among: consumers) : []
        if fetching, !singleFetches.isEmpty { fetchers += exchange(&singleFetches, with: []) }
        let fetches = fetchers.map { addFetch(of: $0, to: &call) }
        append(call, .settle(sent, fetches), to: link)
    }

    private func addRecords(of sent: Settlements, to call: inout ScriptCall) {
        let records = sent.starting.compactMap { serial in starts[serial]?.record.map { (serial: serial, name: $0) } }
        guard let runHolder, !records.isEmpty || !sent.endedRecords.isEmpty else { return call.add(0) }
        call.add(3 + 2 * records.count + sent.endedRecords.count)
        call.add(runHolder.name)
        call.add(Int(runHolder.lease / .milliseconds(1)))
        call.add(records.count)
        for record in records {
            call.add(receipt: record.serial, of: lease)
            call.add(record.name)
        }
        for name in sent.endedRecords { call.add(name) }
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
        call.add(fetchMode(of: consumer).rawValue)
        call.add(consumer.recordEnd)
        // An empty argument means that the consumer has no shared window, or no rank in it.
        if let window = consumer.window {
            call.add(window.room)
            if window.keepsKombuOrder { call.add(consumer.priority) } else { call.add("") }
        } else {
            call.add("")
            call.add("")
        }

        consumer.noteFetchSent()
        return Fetch(consumer: consumer, firstSerial: firstSerial, wanted: wanted)
    }

    private func fetchMode(of consumer: RedisConsumer) -> FetchMode {
        if consumer.fetchID != nil { return .once }
        if consumer.isExclusive { return .exclusive }
        return canBeWoken ? .shared : .polling
    }

    /// Redis reports the next change of the keys that `EXISTS` reads. Its reply covers the time since the fetch.
    private func appendTracking(to link: RedisBrokerLink) {
        guard isTrackingKeys, consumers.contains(where: { $0.isWatching && !$0.isTracked }) else { return }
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

    func isWokenWhenDue(_ consumer: RedisConsumer) -> Bool { consumer.isWatching && canBeWoken }

    /// Whether other consumers can wake this session. They cannot before it has a listener.
    private var canBeWoken: Bool { listener?.canBeWoken ?? false }

    /// Whether Redis reports changes of keys to this session. It does not before the session has a listener.
    var isTrackingKeys: Bool { listener?.isTracking ?? false }

    var nextPoll: MonotonicTime { .now.advanced(by: broker.keys.settings.pollingInterval) }

    /// Waits until Redis has all settlements and operations, or the sockets have failed.
    func finishRounds() {
        while let link {
            if round.isEmpty {
                guard settlements.hasMessages || !operations.isEmpty else { return }
                flush(fetching: false)
                continue
            }
            do { try handle(try link.nextReply(), from: link) } catch { fail(error) }
            wake()
        }
    }

    /// The latest time for the next turn.
    func deadline(after now: MonotonicTime) -> MonotonicTime {
        // Only a silent server leaves a round unfinished.
        guard round.isEmpty else { return now.advanced(by: Self.silenceCheckInterval) }
        let spaced = roundStart.advanced(by: Self.spacing)
        if now < spaced, !settlements.endedRecords.isEmpty || consumers.contains(where: \.hasEnoughWork) {
            return spaced
        }
        if upkeep.yieldsToCelery { return upkeep.quietTime(at: now) ?? now.advanced(by: Self.yieldingInterval) }
        return consumers.reduce(upkeep.next) { min($0, $1.nextDueCheck, $1.nextPoll) }
    }
}
