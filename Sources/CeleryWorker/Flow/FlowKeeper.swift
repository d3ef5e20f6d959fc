import CeleryProtocol
import ChardAMQP
import ChardIO
import Logging
import Synchronization

/// Whether a task may begin although nothing is wrong with it.
final class FlowKeeper: WorkerPart {
    let site: WorkerSite
    let gate: FlowGate
    let slots: FlowSlots
    let pool: WorkerPool
    let broker: BrokerSide
    let runs: Runs
    let outbox: Outbox
    let events: EventSink
    let troubles: Troubles
    private let followers: Followers
    private let postponement: Postponement
    private let refusals: Refusals

    init(
        _ site: WorkerSite,
        _ gate: FlowGate,
        _ slots: FlowSlots,
        _ pool: WorkerPool,
        _ broker: BrokerSide,
        runs: Runs,
        outbox: Outbox,
        events: EventSink,
        troubles: Troubles,
        followers: Followers,
        postponement: Postponement,
        refusals: Refusals
    ) {
        self.site = site
        self.gate = gate
        self.slots = slots
        self.pool = pool
        self.broker = broker
        self.runs = runs
        self.outbox = outbox
        self.events = events
        self.troubles = troubles
        self.followers = followers
        self.postponement = postponement
        self.refusals = refusals
    }

    func concerns(_ known: KnownTask) -> Bool { gate.concerns(known) }

    /// Marks a message that has waited for the end of its burst.
    private static let burstHeader = "x-chard-burst"
    /// After which a question that Redis did not answer is asked again.
    private static let pause = Duration.milliseconds(500)

    /// - Returns: What its run holds until it ends; nil when the message waits elsewhere now, or was dropped.
    func mayPass(_ delivery: Delivery, _ message: TaskMessage, _ known: KnownTask) async -> FlowHold? {
        defer { releasePlace(of: delivery) }
        guard let store = gate.store, delivery.lane.queue.broadcast == nil else { return FlowHold() }
        let book = gate.book
        do {
            let arguments = try await followers.arguments(of: message, delivery, known)
            let queue = delivery.lane.queue.name
            if let pause = book.pause(of: message.task, in: queue, at: WallClock.microseconds, arguments) {
                letWait(delivery, message, .pause(pause.id), store)
                return nil
            }
            let rules = book.rules(of: message.task, known.rules.flow)
            guard !rules.isEmpty else { return FlowHold() }
            return try await ask(delivery, message, rules, arguments(), store)
        } catch {
            troubles.note("asking whether \(message.label) may begin", error)
            postponement.hold(delivery, for: Self.pause)
            return nil
        }
    }

    private func ask(
        _ delivery: Delivery,
        _ message: TaskMessage,
        _ rules: FlowRules,
        _ arguments: FlowArguments,
        _ store: FlowStore
    ) async throws -> FlowHold? {
        var hold = FlowHold()
        // A workflow goes on with the end of each of its parts, so each runs.
        let isAlone = arguments.isAlone
        if let rule = rules.debounce, isAlone, message.retries == 0 {
            hold.isShared = true
            guard try await isLast(delivery, message, rule, arguments, store) else { return nil }
        }
        if let rule = rules.unique, isAlone {
            let key = rule.text(message.task, arguments)
            let first = try await store.claim(key, for: message.id, rule.time)
            guard first == message.id else {
                try await drop(delivery, message, after: first, store)
                return nil
            }
            hold.isShared = true
            (hold.claim, hold.claimTime) = (rule.stage == .period ? nil : key, rule.time)
        }
        if let rule = rules.concurrency {
            guard let slot = try await takeSlot(delivery, message, rule, arguments, store) else { return nil }
            hold.slot = slot
        }
        if rules.unique?.stage == .waiting, let key = hold.claim {
            try await store.unclaim(key, of: message.id)
            hold.claim = nil
        }
        return hold
    }

    // MARK: Bursts

    private func isLast(
        _ delivery: Delivery,
        _ message: TaskMessage,
        _ rule: Debounce,
        _ arguments: FlowArguments,
        _ store: FlowStore
    ) async throws -> Bool {
        let key = "\(message.task)\t\(arguments.key(rule.key))"
        let isBack = message.header(Self.burstHeader) != nil
        let (frame, epoch) = (delivery.frame, delivery.epoch)
        let channel = "\(gate.worker) \(epoch) \(frame.channel)"
        switch try await store.burst(key, message.id, rule, isBack: isBack, from: channel, place: frame.deliveryTag) {
        case .run: return true
        case .wait(let time):
            releasePlace(of: delivery)
            await postponement.putOff(delivery, message, adding: [Self.burstHeader: true], for: time, isFine: true)
        case .after(let last): try await drop(delivery, message, after: last, store)
        }
        return false
    }

    // MARK: Slots

    private func takeSlot(
        _ delivery: Delivery,
        _ message: TaskMessage,
        _ rule: ConcurrencyLimit,
        _ arguments: FlowArguments,
        _ store: FlowStore
    ) async throws -> FlowHold.Slot? {
        let line = FlowLine.limit(task: message.task, key: arguments.key(rule.key))
        let turn = message.header(WaitingRooms.turnHeader)?.stringValue
        let slot = FlowHold.Slot(token: turn ?? message.id, line: line, limit: rule.limit)
        let lane = delivery.lane
        if turn == nil, !lane.isPartition, gate.isFull(line) {
            letWait(delivery, message, line, store, limit: rule.limit)
            return nil
        }
        while delivery.isCurrent {
            let known = gate.known
            switch try await store.take(slot.token, line, of: lane.queue.name, limit: rule.limit, isNext: turn != nil) {
            case .taken: return slot
            case .full where !lane.isPartition:
                gate.noteFull(line)
                letWait(delivery, message, line, store, limit: rule.limit)
                return nil
            case .unknown: try await open(lane, store, known: known)
            case .full, .notNow:
                releasePlace(of: delivery)
                // In its order, where that is to be kept; nobody else of the partition could begin before it.
                guard lane.isPartition, !broker.isDraining.load(ordering: .relaxed),
                    !lane.isReleasing.load(ordering: .relaxed)
                else {
                    postponement.hold(delivery, for: Self.pause)
                    return nil
                }
                try? await Task.sleep(for: .milliseconds(100))
            }
        }
        pool.runners.finished(lane: lane.index)
        return nil
    }

    // MARK: Equal tasks

    /// Drops a task in whose place another runs, and lets its sender have that one's result.
    private func drop(_ delivery: Delivery, _ message: TaskMessage, after id: String, _ store: FlowStore) async throws {
        releasePlace(of: delivery)
        if !(message.ignoreResult ?? false) {
            try await store.follow(id, message.id)
            // It may have ended before.
            if let ending = try await followers.ending(of: id, delivery.lane.tasks[message.task]) {
                try await followers.answerFollowers(of: id, ending, store)
            }
        }
        let refusal = Admission.Refusal(
            reason: nil,
            sender: nil,
            text: "Task \(message.label) is not run: \(id) is the same and counts",
            message: message,
            revoked: .revoked
        )
        await refusals.turnAway(delivery, refusal)
    }
}

extension Uniqueness {
    func text(_ task: String, _ arguments: FlowArguments) -> String {
        "\(task)\t\(key.isEmpty ? arguments.all : arguments.key(key))"
    }
}
