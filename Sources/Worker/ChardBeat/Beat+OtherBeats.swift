import CeleryProtocol
import Logging
import OrderedCollections
import Synchronization

/// Feeds an `OtherBeatDetector` with samples of the workers' counters.
extension Beat {
    /// Warns of another beat, until the task is cancelled. It asks the workers only after this beat has sent something.
    package func watchForOtherBeats() async {
        var detector = OtherBeatDetector()
        var samples = 0
        var fence: Int?
        while (try? await clock.sleep(for: Self.sampleInterval(afterSamples: samples))) != nil {
            guard condition.withLock({ !$0.sent.isEmpty }) else { continue }
            let (sent, currentFence) = condition.withLock { condition in
                defer { condition.sent = [:] }
                return (condition.sent, condition.fence)
            }
            // Another of Chard's beats may have sent in between.
            if currentFence != fence {
                detector = OtherBeatDetector()
                fence = currentFence
            }

            let replies: CeleryMap
            do {
                replies = try await sender.celery.inspect().stats()
            } catch {
                logger.debug("beat: cannot ask the workers whether another beat sends: \(error)")
                if (error as? BrokerError)?.kind == .denied { return }
                replies = [:]
            }

            samples += 1
            for task in detector.update(sent: sent, counters: Self.taskCounters(in: replies)) {
                logger.warning(
                    """
                    beat: \(task) runs twice as often as this beat sends it. Another beat, such as celery beat, \
                    probably sends it too. Stop one of them.
                    """
                )
            }
        }
    }

    /// The first samples come quickly, so that a warning appears soon after the start.
    private static func sampleInterval(afterSamples count: Int) -> Duration {
        let quickSamples = 6
        return count < quickSamples ? .seconds(5) : .seconds(60)
    }

    /// The task counters in the workers' replies to `stats`. They are clamped, so that their sums cannot overflow.
    private static func taskCounters(in replies: CeleryMap) -> OtherBeatDetector.Counters {
        let maxCount = 1 << 40
        var counters: OtherBeatDetector.Counters = [:]
        for (worker, stats) in replies {
            guard let totals = stats["total"]?.mapValue else { continue }
            var counts: [String: Int] = [:]
            for (task, total) in totals {
                guard let count = total.intValue else { continue }
                counts[task] = min(max(count, 0), maxCount)
            }
            counters[worker] = counts
        }
        return counters
    }
}
