import CeleryProtocol
import ChardIO
import DequeModule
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
    private let isRunning = Atomic(false)
    /// Whether the last batch had a message that could not start, so that the next is likely to have one.
    private let hasFound = Atomic(false)
    /// By lane. Only the running pass uses it.
    private let staying = Mutex<[Int: Staying]>([:])

    init(_ resources: EngineResources, _ intake: Intake, _ keys: FlowKeys) {
        (self.resources, self.intake, self.keys) = (resources, intake, keys)
        readAhead = ReadAhead(resources)
    }

    private var gates: Gates { intake.parts.gates }
    private var lines: WaitingLines { intake.parts.lines }

    /// Call it while messages wait for a slot. Returns when it wants to be called again.
    package func look() -> MonotonicTime {
        guard !broker.isDraining.load(ordering: .relaxed), let oldest = pool.runners.oldestUnscreened else {
            return .distantFuture
        }
        guard oldest <= newestToScreen else { return oldest.advanced(by: Self.patience) }
        if !isRunning.exchange(true, ordering: .acquiring) { broker.inBackground(clock) { await self.run() } }
        return .distantFuture
    }

    private var newestToScreen: MonotonicTime {
        hasFound.load(ordering: .relaxed) || lines.table.hasParked
            ? .distantFuture : clock.now.advanced(by: .zero - Self.patience)
    }

    private func run() async {
        while let (lane, first, candidates) = pool.runners.takeUnscreened(Self.batch, receivedBy: newestToScreen) {
            await screen(candidates, lane: lane, firstWaiting: first)
        }
        isRunning.store(false, ordering: .releasing)
        // More may have come since the last look.
        broker.waker.wake()
    }

    private func screen(_ candidates: [Candidate], lane: Int, firstWaiting: Int) async {
        var staying = staying.withLock { $0.removeValue(forKey: lane) } ?? Staying()
        staying.forget(before: firstWaiting)
        var (leaving, messages, crowded) = ([Leaving](), [Int: TaskMessage](), Set<FlowLine>())
        for (number, entry) in candidates {
            guard let run = intake.slotlessRun(of: entry, lane: lane) else { continue }
            if entry.message == nil, run.message.sharesBytes(with: entry.batch) { messages[number] = run.message }
            if let isOrdered = await isStoppedByGate(run) {
                leaving.append(Leaving(number: number, run: run, isOrdered: isOrdered))
            } else if let (line, room) = await line(of: run) {
                let earlier = staying.runs[line] ?? []
                guard crowded.contains(line) || isCrowded(line, run, earlier.first?.run, earlier.count, room) else {
                    staying.add(run, number: number, line: line)
                    continue
                }
                // The earlier ones join the line too, which keeps their order.
                crowded.insert(line)
                staying.runs[line] = nil
                leaving += (earlier + [(number, run)]).map { Leaving(number: $0.number, run: $0.run, line: line) }
            }
        }
        self.staying.withLock { [staying] in $0[lane] = staying }
        let removed = pool.runners.finishScreening(
            lane: lane,
            removing: Set(leaving.map(\.number)),
            ordered: leaving.filter(\.isOrdered).map(\.number),
            decoded: messages
        )
        hasFound.store(!removed.isEmpty, ordering: .relaxed)
        readAhead.noteParked(
            leaving.count { $0.line?.isLimit == true && removed[$0.number] != nil },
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

    /// Its line, and how many of the line's messages can start soon.
    private func line(of run: TaskRun) async -> (FlowLine, room: Int)? {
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
        if lines.table.read(LineKey(lane: run.delivery.lane.index, line: line), \.isParked) == true { return true }
        guard count >= room, let received = (first ?? run).delivery.receivedAt else { return false }
        return clock.now >= received.advanced(by: Self.patience)
    }
}
