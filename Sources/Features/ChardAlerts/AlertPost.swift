import CeleryWorker
import ChardIO
import Logging
import Synchronization

/// Tells people, one queue for each notifier: retried with growing pauses, bounded, and what went wrong is remembered
/// for the page.
package final class AlertPost: Sendable {
    /// Notices that wait for one notifier at most; the oldest make room.
    package static let maxWaiting = 100
    /// After that long nobody wants to hear it any more, in seconds.
    package static let maxAge = 3600.0

    /// How it goes with one notifier.
    package struct Status: Sendable, Hashable {
        package var name: String
        package var destination: String
        package var waiting = 0
        /// Seconds since 1970.
        package var delivered: Double?
        package var deliveredCount = 0
        package var problem: String?
        /// Notices that nobody got.
        package var lost = 0
    }

    private struct Box: Sendable {
        var notices: [AlertNotice] = []
        var status: Status
    }

    private let receivers: [AlertReceiver]
    private let boxes: Mutex<[Box]>
    private let wakes: [AsyncStream<Void>]
    private let wakers: [AsyncStream<Void>.Continuation]
    private let clock: any EngineClock
    private let logger: Logger
    private let onChange: @Sendable () -> Void
    /// Told of every notice that need not be kept any more.
    package typealias Forget = @Sendable (_ notice: AlertNotice, _ notifier: String) async -> Void

    init(
        _ receivers: [AlertReceiver],
        logger: Logger,
        clock: any EngineClock = SystemClock(),
        onChange: @escaping @Sendable () -> Void = {}
    ) {
        self.receivers = receivers
        self.clock = clock
        self.logger = logger
        self.onChange = onChange
        boxes = Mutex(receivers.map { Box(status: Status(name: $0.name, destination: $0.notifier.destination)) })
        let streams = receivers.map { _ in AsyncStream<Void>.makeStream(bufferingPolicy: .bufferingNewest(1)) }
        wakes = streams.map(\.stream)
        wakers = streams.map(\.continuation)
    }

    package var status: [Status] {
        boxes.withLock { boxes in
            boxes.map { box in
                var status = box.status
                status.waiting = box.notices.count
                return status
            }
        }
    }

    package var names: [String] { receivers.map(\.name) }

    /// What each is to hear of these, by its name.
    func notices(of fired: [FiringAlert], _ resolved: [PastAlert], at time: Double) -> [String: AlertNotice] {
        receivers.reduce(into: [:]) { notices, one in
            let notice = AlertNotice(
                time: time,
                fired: fired.filter { one.audience.wants($0.rule, $0.topic) },
                resolved: resolved.filter { one.audience.wants($0.rule, $0.topic) }
            )
            if !notice.isEmpty { notices[one.name] = notice }
        }
    }

    /// Takes up what an earlier process could not deliver, in front of what has come since.
    ///
    /// - Parameter notices: By the notifier's name, the oldest first.
    func restore(_ notices: [String: [AlertNotice]]) {
        boxes.withLock { boxes in
            for index in boxes.indices {
                let known = Set(boxes[index].notices.map(\.id))
                let older = (notices[boxes[index].status.name] ?? []).filter { !known.contains($0.id) }
                boxes[index].notices.insert(contentsOf: older.suffix(Self.maxWaiting), at: 0)
            }
        }
        for waker in wakers { waker.yield() }
    }

    /// - Parameter notices: By the notifier's name.
    func tell(_ notices: [String: AlertNotice]) {
        guard !notices.isEmpty else { return }
        boxes.withLock { boxes in
            for index in boxes.indices {
                guard let notice = notices[boxes[index].status.name] else { continue }
                boxes[index].notices.append(notice)
                guard boxes[index].notices.count > Self.maxWaiting else { continue }
                boxes[index].notices.removeFirst()
                boxes[index].status.lost += 1
            }
        }
        for waker in wakers { waker.yield() }
    }

    /// Delivers until it is cancelled.
    package func run(forget: @escaping Forget) async {
        await withTaskGroup(of: Void.self) { group in
            for index in receivers.indices { group.addTask { await self.run(index, forget) } }
        }
    }

    private func run(_ index: Int, _ forget: Forget) async {
        for await _ in wakes[index] {
            while let notice = boxes.withLock({ $0[index].notices.first }), !Task.isCancelled {
                await deliver(notice, index)
                let isDone = boxes.withLock { $0[index].notices.first?.id != notice.id }
                if isDone { await forget(notice, receivers[index].name) }
            }
        }
    }

    /// Until it is taken, given up, or this task is cancelled; then it stays where it is.
    private func deliver(_ notice: AlertNotice, _ index: Int) async {
        var backoff = Backoff(from: .seconds(1), to: .seconds(60))
        while !Task.isCancelled {
            do {
                let gap = try await receivers[index].notifier.send(notice)
                if let gap {
                    logger.warning("alert notification by \(receivers[index].name) was only partly delivered: \(gap)")
                }
                finish(notice, index, problem: gap, wasTaken: true)
                return
            } catch {
                if Task.isCancelled { return }
                let failure = error as? AlertDeliveryError ?? AlertDeliveryError("unexpected error: \(type(of: error))")
                logger.error("cannot send an alert notification by \(receivers[index].name): \(failure)")
                let isOver = failure.isFinal || clock.seconds - notice.time > Self.maxAge
                finish(isOver ? notice : nil, index, problem: failure.description, wasTaken: false)
                if isOver { return }
            }
            guard (try? await clock.sleep(for: backoff.pause)) != nil else { return }
            backoff.grow()
        }
    }

    /// - Parameter notice: Done with, one way or the other; nil: it is tried again.
    private func finish(_ notice: AlertNotice?, _ index: Int, problem: String?, wasTaken: Bool) {
        let now = clock.seconds
        boxes.withLock { boxes in
            if let notice, boxes[index].notices.first?.id == notice.id { boxes[index].notices.removeFirst() }
            boxes[index].status.problem = problem
            if wasTaken {
                boxes[index].status.delivered = now
                boxes[index].status.deliveredCount += 1
            } else if notice != nil {
                boxes[index].status.lost += 1
            }
        }
        onChange()
    }
}
