import ChardIO
import Logging
import Synchronization

/// Sends ended spans in batches, half a second after the first of them.
///
/// Work goes on whatever becomes of them: while the receiver is away or slow they wait, up to a bound, and what is lost
/// is counted. The log says once that something is wrong, and once that all is well again.
final class SpanExporter: Sendable {
    private struct State {
        /// Sends what there is; nil while there is nothing.
        var work: Task<Void, Never>?
        var pause: Task<Void, Never>?
        /// Until when everything must be sent.
        var deadline: ContinuousClock.Instant?
        /// What is wrong since when spans are lost or late.
        var problem: String?
        var lost = 0
    }

    private static let delay = Duration.milliseconds(500)
    private let buffer: SpanBuffer
    private let receiver: OTLPReceiver
    private let url: String
    private let logger: Logger
    private let state = Mutex(State())

    init(_ options: OTLPOptions, buffer: SpanBuffer = SpanBuffer(), logger: Logger) {
        self.buffer = buffer
        self.logger = logger
        url = options.url
        receiver = OTLPReceiver(options)
    }

    func add(_ span: SpanRecord) {
        guard buffer.add(span) else { return }
        state.withLock { state in
            if state.work == nil { state.work = Task.detached { await self.sendAll() } }
        }
    }

    /// Sends what waits now, without a delay. Returns when that is done, at the latest after `limit`.
    func flush(within limit: Duration) async {
        let work = state.withLock { state in
            state.deadline = .now + limit
            state.pause?.cancel()
            return state.work
        }
        if let work {
            let timer = Task {
                try await Task.sleep(for: limit)
                work.cancel()
            }
            await work.value
            timer.cancel()
        }
        state.withLock { $0.deadline = nil }
    }

    // MARK: Sending

    private enum Fate {
        case accepted
        case refused
        /// Time was over before it was either.
        case unsent
    }

    private func sendAll() async {
        repeat {
            await pause(for: Self.delay)
            var isWell = true
            for batch in buffer.take() {
                let fate = await send(batch)
                isWell = isWell && fate == .accepted
                buffer.settled(batch)
                if fate == .unsent { giveUp(batch) }
            }
            let dropped = buffer.takeDropped()
            if dropped > 0 {
                lose(dropped, "the receiver cannot keep up; lower telemetry.sample")
            } else if isWell {
                reportSuccess()
            }
        } while !isDone()
    }

    /// Nobody may add a span between the look and the end.
    private func isDone() -> Bool {
        state.withLock { state in
            guard buffer.isEmpty else { return false }
            state.work = nil
            return true
        }
    }

    private func send(_ batch: SpanBuffer.Batch) async -> Fate {
        var backoff = Backoff(from: .seconds(1), to: .seconds(30))
        while !Task.isCancelled {
            switch await receiver.send(batch) {
            case .accepted: return .accepted
            case .rejected(let count, let reason):
                lose(count, reason)
                return .refused
            case .refused(let reason):
                lose(batch.count, reason)
                return .refused
            case .busy(let reason, let after):
                report(reason)
                guard mayWait(after ?? backoff.pause) else { return .unsent }
                await pause(for: after ?? backoff.pause, evenAtTheEnd: true)
            case .unreachable(let reason):
                report(reason)
                guard mayWait(nil) else { return .unsent }
                await pause(for: backoff.pause)
            }
            backoff.grow()
        }
        return .unsent
    }

    /// At the end there is time only for a receiver that will take the spans soon.
    private func mayWait(_ duration: Duration?) -> Bool {
        guard let deadline = state.withLock({ $0.deadline }) else { return true }
        return duration.map { .now + $0 < deadline } ?? false
    }

    /// Sleeps until the time is over or somebody flushes.
    private func pause(for duration: Duration, evenAtTheEnd: Bool = false) async {
        let pause = state.withLock { state -> Task<Void, Never>? in
            guard state.deadline == nil || evenAtTheEnd else { return nil }
            let pause = Task { _ = try? await Task.sleep(for: duration) }
            state.pause = pause
            return pause
        }
        await withTaskCancellationHandler {
            await pause?.value
        } onCancel: {
            pause?.cancel()
        }
    }

    // MARK: The log

    private func giveUp(_ batch: SpanBuffer.Batch) {
        logger.warning("traces: \(batch.count) spans were not sent to \(url) before shutdown")
    }

    private func lose(_ count: Int, _ reason: String) {
        state.withLock { $0.lost += count }
        report(reason)
    }

    private func report(_ reason: String) {
        let isNew = state.withLock { state in
            defer { state.problem = state.problem ?? reason }
            return state.problem == nil
        }
        if isNew { logger.warning("traces: spans for \(url) are delayed or lost: \(reason)") }
    }

    private func reportSuccess() {
        let lost = state.withLock { state -> Int? in
            defer { (state.problem, state.lost) = (nil, 0) }
            return state.problem == nil ? nil : state.lost
        }
        if let lost { logger.notice("traces: export to \(url) has recovered; \(lost) spans were lost") }
    }
}
