import CeleryProtocol
import Logging
import OrderedCollections
import Synchronization

/// Notices a beat that takes no part in Chard's election, such as Celery's: periodic tasks then run twice as often as
/// this beat sends them. It compares the workers' counters, which need no events. Pure.
struct OtherBeatDetector: Sendable {
    /// The app may send the same task itself, but hardly as often as the beat in this many samples in a row.
    private static let samplesNeeded = 3

    private var counters: [String: [String: Int]]?
    private var matches: [String: Int] = [:]

    /// - Parameters:
    ///   - sent: By task name, the runs that this beat has sent since the last sample.
    ///   - counters: By worker and task name, the runs since the worker started.
    /// - Returns: The tasks that have just been found to be sent twice.
    mutating func update(sent: [String: Int], counters: [String: [String: Int]]) -> [String] {
        defer { self.counters = counters }
        guard let before = self.counters else { return [] }
        return sent.filter { name, count in
            let runs = counters.reduce(0) { sum, worker in
                sum + (before[worker.key].map { max(0, worker.value[name, default: 0] - $0[name, default: 0]) } ?? 0)
            }
            // A run may fall on the other side of a sample.
            let isDouble = runs > count && abs(runs - 2 * count) <= (count > 1 ? max(1, count / 4) : 0)
            matches[name] = isDouble ? matches[name, default: 0] + 1 : nil
            return matches[name] == Self.samplesNeeded
        }.keys.sorted()
    }
}

extension Beat {
    /// Warns of another beat, until it is cancelled. It asks the workers only after this beat has sent something.
    package func watchForOtherBeats() async {
        var detector = OtherBeatDetector()
        var samples = 0
        var fence = Int?.none
        while (try? await clock.sleep(for: .seconds(samples < 6 ? 5 : 60))) != nil {
            guard condition.withLock({ !$0.sent.isEmpty }) else { continue }
            let (sent, current) = condition.withLock { condition in
                defer { condition.sent = [:] }
                return (condition.sent, condition.fence)
            }
            // Another of Chard's beats may have sent in between.
            if current != fence { (detector, fence) = (OtherBeatDetector(), current) }
            let replies: CeleryMap
            do {
                replies = try await sender.celery.inspect().stats()
            } catch {
                logger.debug("beat: cannot ask the workers whether another beat sends: \(error)")
                if (error as? BrokerError)?.kind == .denied { return }
                replies = [:]
            }
            let counters = replies.reduce(into: [String: [String: Int]]()) { counters, reply in
                counters[reply.key] = reply.value["total"]?.mapValue?.reduce(into: [:]) { counts, entry in
                    counts[entry.key] = entry.value.intValue.map { min(max($0, 0), 1 << 40) }
                }
            }
            samples += 1
            for task in detector.update(sent: sent, counters: counters) {
                logger.warning(
                    """
                    beat: \(task) runs twice as often as this beat sends it. Another beat, such as celery beat, \
                    probably sends it too. Stop one of them.
                    """
                )
            }
        }
    }
}
