import CeleryProtocol
import ChardClient
import ChardIO
import ChardMonitorModel
import OrderedCollections
import Synchronization

/// Requeues or drops dead letters, one batch after another, until those that were there at its beginning are done.
///
/// A message is acknowledged only after the broker has confirmed its copy in the other queue, so that nothing is lost
/// whenever this process dies; what was copied and not yet acknowledged comes twice.
package final class DeadJob: Sendable {
    package struct Progress: Sendable, Hashable {
        /// Those that were in the queue when it began.
        package var total: Int?
        package var seen = 0
        package var done = 0
        /// Left where they are, since their queue is not there.
        package var refused = 0
        /// Left where they are, since their tasks could run twice.
        package var skipped = SkippedTasks()
        /// Of those that are done, the steps that their processes have retried.
        var steps = 0
        /// Why it ended before all was done, or why it waits.
        package var problem: String?
        package var isRunning = true
        package var isCancelled = false
        /// Seconds since 1970.
        package var ended: Double?
        /// Where the last one went.
        var target: String?
    }

    package let id: Int
    package let order: DeadOrder
    /// Seconds since 1970.
    package let started: Double
    private let clock: any EngineClock
    private let deliveryLimit: Int?
    private let envelopes: Envelopes?
    /// nil for a drop.
    private let check: RequeueCheck?
    private let state = Mutex(Progress())

    private typealias Taken = (tag: UInt64, message: DeadMessage, batch: DeliveryBatch)

    /// How many are under way at once.
    private static let batch = 50
    private static let tries = 20

    package init(
        id: Int,
        order: DeadOrder,
        deliveryLimit: Int?,
        envelopes: Envelopes?,
        check: RequeueCheck? = nil,
        clock: any EngineClock = SystemClock()
    ) {
        self.clock = clock
        started = clock.seconds
        self.check = order.deed.isDrop ? nil : check
        self.envelopes = envelopes
        self.id = id
        self.order = order
        self.deliveryLimit = deliveryLimit
    }

    package var progress: Progress { state.withLock { $0 } }

    /// Ends it after the batch that is under way.
    package func cancel() -> Bool {
        state.withLock { progress in
            guard progress.isRunning else { return false }
            progress.isCancelled = true
            return true
        }
    }

    /// - Parameter changed: Called after each batch.
    package func run(_ connection: any BrokerClient, changed: @Sendable () -> Void) async {
        var failures = 0
        while !progress.isCancelled, failures < Self.tries {
            do {
                try await session(connection, changed)
                state.withLock { $0.problem = nil }
                break
            } catch {
                failures += 1
                state.withLock { $0.problem = "\(error)" }
                changed()
                guard (error as? BrokerError)?.endsConnection == true else { break }
                try? await clock.sleep(for: .milliseconds(500))
            }
        }
        connection.stop()
        state.withLock { progress in
            progress.isRunning = false
            progress.ended = clock.seconds
        }
        changed()
    }

    /// What a connection lives to see; a new one begins at the head of the queue again.
    private func session(_ connection: any BrokerClient, _ changed: @Sendable () -> Void) async throws {
        let queue = order.queue
        let reader = connection.reader()
        let there = try await reader.perform { (queues) throws(BrokerError) in try queues.status(of: queue).messages }
        let limit = state.withLock { progress -> Int in
            let rest = progress.total.map { max(0, $0 - progress.done) } ?? there
            progress.total = progress.total ?? there
            progress.skipped = SkippedTasks()
            return min(rest, there)
        }
        var (seen, isOver, check, failure) = (0, false, check, BrokerError?.none)
        while seen < limit, !isOver, !progress.isCancelled {
            let (size, begin) = (min(batchSize, limit - seen), clock.now)
            let taken = try await reader.perform { (queues) throws(BrokerError) in
                try self.take(size, self.channel(queues))
            }
            var verdicts: [RequeueCheck.Verdict] = []
            for one in taken.chosen { verdicts.append(try await check?.judge(one.message, order) ?? .requeue) }
            let (sent, rejection) = try await reader.perform { [verdicts] (queues) throws(BrokerError) in
                try self.finish(Array(zip(taken.chosen, verdicts)), self.channel(queues))
            }
            await check?.record(sent.compactMap { $0 }, by: order.who)
            (seen, isOver, failure) = (seen + taken.seen, taken.isOver || rejection != nil, rejection)
            changed()
            await keepRate(after: sent.count, since: begin)
        }
        // Closing it in order lets the acknowledgements arrive before what is left goes back.
        try await reader.close()
        if let failure { throw failure }
    }

    var batchSize: Int { order.rate.map { max(1, min(Self.batch, Int($0 / 4))) } ?? Self.batch }

    /// Waits for the rest of the time that the order's rate allots to a batch.
    func keepRate(after done: Int, since begin: MonotonicTime) async {
        guard let rate = order.rate, done > 0 else { return }
        try? await clock.sleep(for: .seconds(Double(done) / rate) - .nanoseconds(clock.now.nanoseconds(since: begin)))
    }

    private func channel(_ access: any QueueAccess) -> DeadChannel {
        DeadChannel(access: access, queue: order.queue, deliveryLimit: deliveryLimit, envelopes: envelopes)
    }

    /// Takes one batch, and returns those that the order selects.
    private func take(
        _ size: Int,
        _ dead: DeadChannel
    ) throws(BrokerError) -> (chosen: [Taken], seen: Int, isOver: Bool) {
        var (chosen, seen, isOver) = ([Taken](), 0, false)
        while seen < size, !isOver {
            guard let one = try dead.next() else {
                isOver = true
                break
            }
            seen += 1
            if order.selects(one.message) {
                chosen.append(one)
                if case .one = order.selection { isOver = true }
            } else {
                try dead.renewIfWorn(one.batch)
            }
        }
        state.withLock { $0.seen += seen }
        return (chosen, seen, isOver)
    }

    /// Sends a batch on, waits for the confirms and acknowledges it.
    ///
    /// - Returns: The task IDs of those that were sent or dropped, and the error if a queue rejected any.
    private func finish(
        _ judged: [(Taken, RequeueCheck.Verdict)],
        _ dead: DeadChannel
    ) throws(BrokerError) -> (sent: [String?], rejection: BrokerError?) {
        let chosen = judged.filter { $1 == .requeue }.map(\.0)
        let steps = judged.filter { $1 == .retriedAsStep }.map(\.0.tag)
        var copies: [BrokerMessage] = []
        for one in chosen where !order.deed.isDrop { copies.append(try order.publication(of: one.message, one.batch, envelopes)) }
        let failures = try dead.publish(copies)
        let sent = chosen.indices.filter { failures[$0] == nil }.map { chosen[$0] }
        try dead.access.acknowledge(sent.map(\.tag) + steps)
        state.withLock { progress in
            progress.done += sent.count + steps.count
            progress.steps += steps.count
            progress.refused += failures.values.count { $0.kind == .unroutable }
            if let last = chosen.last { progress.target = last.message.source }
            for case (_, .skip(let reason)) in judged { progress.skipped.add(reason) }
        }
        for case (let one, .skip) in judged { try dead.renewIfWorn(one.batch) }
        for one in failures.keys.sorted().map({ chosen[$0] }) { try dead.renewIfWorn(one.batch) }
        return (sent.map(\.message.taskID), failures.values.first { $0.kind == .rejected })
    }
}

extension DeadOrder {
    /// The message as it goes back to its queue, with its own bytes unless it was edited.
    func publication(of message: DeadMessage, _ batch: DeliveryBatch) -> BrokerMessage {
        var body = batch.deliveries.first.map { Array(batch.bytes[$0.body]) } ?? []
        var properties = message.propertyBytes
        if var decoded = message.properties {
            var headers = decoded.headers ?? [:]
            if case .requeue(let edit?) = deed {
                headers = edit.headers
                headers[DeadHeaders.requeuesName] = decoded.headers?[DeadHeaders.requeuesName]
                body = edit.body
            }
            decoded.headers = DeadHeaders.forRequeue(headers)
            // The broker refuses another user's name.
            decoded.userID = nil
            properties = (try? decoded.encoded()) ?? properties
        }
        var copy = BrokerMessage(exchange: "", routingKey: message.source, properties: properties, body: body)
        // A lost task gets two dead letters if its reporter dies too, and its own receipt may still be stored.
        if let run = message.properties?.headers?[RunName.header]?.stringValue {
            copy.request(MessageToken(name: MessageToken.name(from: run), isRepeat: true))
        }
        copy.cause = batch.deliveries.first?.moveCause ?? .sender
        return copy
    }
}

extension DeadJob {
    /// What came of it, or how far it is, in one line.
    package var line: String {
        let progress = progress
        let verb = order.deed.isDrop ? "dropped" : "requeued"
        var text =
            progress.isRunning ? "\(progress.done) \(verb)" : "\(Format.number(progress.done, "message")) \(verb)"
        if let total = progress.total, progress.isRunning { text += ", \(progress.seen) of \(total) checked" }
        if !order.deed.isDrop, let target = progress.target { text += " to \(target)" }
        if progress.steps > 0 { text += "; \(Format.number(progress.steps, "step")) retried by the durable process" }
        if progress.refused > 0 { text += "; \(progress.refused) skipped because the target queue does not exist" }
        if progress.isCancelled { text += progress.isRunning ? "; cancelling" : "; cancelled" }
        if let problem = progress.problem {
            text += "; \(progress.isRunning ? "waiting" : "stopped early"): \(problem)"
        }
        return text + "." + progress.skipped.text
    }
}
