import CeleryProtocol
import ChardIO
import DequeModule
import OrderedCollections
import Synchronization

/// Applies gates while all slots are busy. It finds the prefetched messages that could not start in a slot either, and sends
/// them to wait elsewhere. So the worker reads on, past one customer's backlog or a thousand countdowns.
package final class Screening: EngineComponent {
    private typealias Candidate = PriorityDispatch.Candidate

    /// The screened messages of one lane that still wait for a slot, and belong to a line.
    private struct Staying {
        var order: Deque<(number: Int, line: FlowLine)> = []
        var runs: [FlowLine: Deque<(number: Int, run: TaskRun)>] = [:]

        mutating func add(_ run: TaskRun, number: Int, line: FlowLine) {
            order.append((number, line))
            runs[line, default: []].append((number, run))
        }

        mutating func forget(before first: Int) {
            while let (number, line) = order.first, number < first {
                order.removeFirst()
                if runs[line]?.first?.number == number { runs[line]?.removeFirst() }
                if runs[line]?.isEmpty == true { runs[line] = nil }
            }
        }
    }

    private struct Leaving {
        var number: Int
        var run: TaskRun
        var line: FlowLine?
        /// Whether it must not overtake the others.
        var isOrdered = true
    }

    /// Most messages start sooner than this, and are never looked at.
    private static let patience = Duration.milliseconds(25)
    private static let batch = 256

    package let resources: EngineResources
    private let intake: Intake
    private let keys: FlowKeys
    private let readAhead: ReadAhead
    private let backlog: FairBacklog
    /// The lanes whose waiting messages are to be screened again.
    private let stale = Mutex<Set<Int>>([])
    private let isRunning = Atomic(false)
    /// Whether the last batch had a message that could not start, so that the next is likely to have one.
    private let hasFound = Atomic(false)
    /// By lane. Only the running pass uses it.
    private let staying = Mutex<[Int: Staying]>([:])

    init(_ resources: EngineResources, _ intake: Intake, _ keys: FlowKeys) {
        (self.resources, self.intake, self.keys) = (resources, intake, keys)
        (readAhead, backlog) = (ReadAhead(resources), FairBacklog(resources))
    }

    private var gates: Gates { intake.parts.gates }
    private var lines: WaitingLines { intake.parts.lines }

    /// Call it while messages wait for a slot. Returns when it wants to be called again.
    package func look() -> MonotonicTime {
        guard !broker.isDraining.load(ordering: .relaxed) else { return .distantFuture }
        let flow = intake.parts.flow
        if flow.hasNewOverrides.load(ordering: .relaxed), flow.hasNewOverrides.exchange(false, ordering: .acquiring) {
            for lane in pool.consumed { screenAgain(lane: lane.index) }
        }
        var next = MonotonicTime.distantFuture
        if pool.hasFairLanes.load(ordering: .relaxed) {
            next = backlog.look { lane in
                lines.parking.keepOrder()
                screenAgain(lane: lane)
            }
        }
        guard let oldest = pool.runners.oldestUnscreened else { return next }
        guard oldest <= newestToScreen else { return min(next, oldest.advanced(by: Self.patience)) }
        start()
        return next
    }

    /// For messages that have passed, but might not pass now.
    private func screenAgain(lane: Int) {
        stale.withLock { _ = $0.insert(lane) }
        start()
    }

    private func start() {
        if !isRunning.exchange(true, ordering: .acquiring) { broker.inBackground(clock) { await self.run() } }
    }

    private var newestToScreen: MonotonicTime {
        hasFound.load(ordering: .relaxed) || lines.table.hasParked || backlog.hasBacklog
            ? .distantFuture : clock.now.advanced(by: .zero - Self.patience)
    }

    private func run() async {
        while let (lane, first, candidates) = takeUnscreened() {
            await screen(candidates, lane: lane, firstWaiting: first)
        }
        isRunning.store(false, ordering: .releasing)
        // More may have come since the last look.
        broker.waker.wake()
        if stale.withLock({ !$0.isEmpty }) { start() }
    }

    private func takeUnscreened() -> (Int, first: Int, [Candidate])? {
        for lane in stale.withLock({ exchange(&$0, with: []) }) {
            staying.withLock { $0[lane] = nil }
            pool.runners.screenAgain(lane: lane)
        }
        return pool.runners.takeUnscreened(Self.batch, receivedBy: newestToScreen)
    }

    private func screen(_ candidates: [Candidate], lane: Int, firstWaiting: Int) async {
        var staying = staying.withLock { $0.removeValue(forKey: lane) } ?? Staying()
        staying.forget(before: firstWaiting)
        var leaving: [Leaving] = []
        var found: [Int: PriorityDispatch.Finding] = [:]
        var crowded: OrderedSet<FlowLine> = []
        for (number, entry) in candidates {
            guard let run = intake.slotlessRun(of: entry, lane: lane) else { continue }
            if let isOrdered = await isStoppedByGate(run) {
                leaving.append(Leaving(number: number, run: run, isOrdered: isOrdered))
                continue
            }
            let place = await line(of: run)
            let share = share(of: run, key: place?.0.keyed?.fair)
            found[number] = (run.message.sharesBytes(with: entry.batch) ? run.message : nil, share)
            if let (line, room) = place {
                let earlier = staying.runs[line] ?? []
                let isHeavy = {
                    line.keyed?.fair != nil
                        && share.map { self.backlog.shouldPark($0, run.delivery, isNew: entry.share == nil) } == true
                }
                guard
                    crowded.contains(line) || isCrowded(line, run, earlier.first?.run, earlier.count, room) || isHeavy()
                else {
                    staying.add(run, number: number, line: line)
                    continue
                }
                // The earlier ones join the line too, which keeps their order.
                crowded.append(line)
                staying.runs[line] = nil
                leaving += (earlier + [(number, run)]).map { Leaving(number: $0.number, run: $0.run, line: line) }
            }
        }
        self.staying.withLock { [staying] in $0[lane] = staying }
        let targets = crowded.map { LineKey(lane: lane, line: $0) }
        for key in targets { lines.table.update(key) { $0.expectMessages() } }
        defer { for key in targets { lines.table.update(key) { $0.expectsMessages = false } } }
        let removed = pool.runners.finishScreening(
            lane: lane,
            removing: Set(leaving.map(\.number)),
            ordered: leaving.filter(\.isOrdered).map(\.number),
            found: found
        )
        hasFound.store(!removed.isEmpty, ordering: .relaxed)
        readAhead.noteParked(
            leaving.count { $0.line?.isPerKey == true && removed[$0.number] != nil },
            in: pool.lanes[lane]
        )
        for one in leaving {
            // The entry may have been announced since it was screened, and has its ticket now.
            guard let entry = removed[one.number] else { continue }
            let run = intake.slotlessRun(of: entry, lane: lane, one.run.message, one.run.known, one.run.holds)
            if one.isOrdered {
                await intake.handleWithoutSlot(run, line: one.line)
            } else {
                broker.inBackground(clock) { await self.intake.handleWithoutSlot(run, line: nil) }
            }
        }
    }

    /// Nil if it is not. Otherwise whether the gate keeps the order of messages.
    private func isStoppedByGate(_ run: TaskRun) async -> Bool? {
        if gates.admission.applies(to: run), !gates.admission.check(run).isPass { return false }
        if gates.pause.applies(to: run), (try? await gates.pause.check(run))?.isPass == false { return true }
        return gates.debounce.applies(to: run) ? false : nil
    }

    /// Nil in a lane without fairness.
    private func share(of run: TaskRun, key: String?) -> Share? {
        let lane = run.delivery.lane
        if key != nil { pool.noteFairness(in: lane) }
        guard lane.isFair.load(ordering: .relaxed) else { return nil }
        let rank = PriorityScale(lane.queue, configuration.broker).rank(run.delivery.batch, run.delivery.index)
        let weight = key.flatMap { run.holds?.rules.fair?.weight(of: $0) } ?? 1
        return Share(key: key, weight: weight, rank: rank)
    }

    /// Nil for a task that `KeyedGate` will refuse.
    private func keyedLine(of run: TaskRun, _ rules: FlowRules) async -> (FlowLine, room: Int)? {
        let hasRateLimit = lines.permits.rates.limit(of: run.known) != nil
        guard case .success = try? await keys.cost(of: run),
            let line = try? await keys.keyedLine(of: run, rules, hasRateLimit: hasRateLimit)
        else { return nil }
        if line.resources.contains(where: lines.waiters.has) { return (.keyed(line), 0) }
        guard let slots = line.slots, let limit = rules.concurrency?.limit else { return (.keyed(line), .max) }
        return (.keyed(line), limit - lines.permits.slots.tokens(of: slots, in: run.delivery.lane).count)
    }

    /// Its line, and how many of the line's messages can start soon.
    private func line(of run: TaskRun) async -> (FlowLine, room: Int)? {
        if let rules = run.holds?.rules, rules.isKeyed { return await keyedLine(of: run, rules) }
        let lane = run.delivery.lane
        var rate: (FlowLine, room: Int)?
        if let limit = lines.permits.rates.limit(of: run.known) {
            let line = run.line(of: limit)
            rate = (line, lines.permits.patience(of: line, in: lane).count + 1)
        }
        guard let rule = run.holds?.rules.concurrency, let line = try? await keys.line(of: run, rule) else {
            return rate
        }
        if let rate, !lines.isWaiting(line, in: lane), lines.isWaiting(rate.0, in: lane) { return rate }
        return (line, rule.limit - (lines.table.read(LineKey(lane: lane.index, line: line), \.slots.count) ?? 0))
    }

    /// Quick tasks are left alone until their line has formed, because a move costs more than their wait.
    private func isCrowded(_ line: FlowLine, _ run: TaskRun, _ first: TaskRun?, _ count: Int, _ room: Int) -> Bool {
        let lane = run.delivery.lane
        if lines.isBypassed(line, in: lane) { return false }
        if lines.table.read(LineKey(lane: lane.index, line: line), \.isParked) == true { return true }
        guard count >= room, let received = (first ?? run).delivery.receivedAt else { return false }
        return clock.now >= received.advanced(by: Self.patience)
    }
}
