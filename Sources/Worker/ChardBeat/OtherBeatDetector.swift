/// Notices a beat that takes no part in Chard's election, such as Celery's. Periodic tasks then run twice as often as
/// this beat sends them.
///
/// It compares the workers' counters, which need no events, and does no I/O itself.
struct OtherBeatDetector: Sendable {
    /// The number of runs since each worker started, by worker and task name.
    typealias Counters = [String: [String: Int]]

    /// The app may send the same task itself, but hardly as often as the beat in this many samples in a row.
    private static let samplesNeeded = 3

    private var previousCounters: Counters?
    /// For each task, the number of samples in a row in which it ran twice as often as it was sent.
    private var streaks: [String: Int] = [:]

    /// Adds a sample.
    ///
    /// - Parameter sent: The runs that this beat has sent since the last sample, by task name.
    /// - Returns: The tasks that have just been found to be sent twice.
    mutating func update(sent: [String: Int], counters: Counters) -> [String] {
        defer { previousCounters = counters }
        guard let previousCounters else { return [] }

        var detected: [String] = []
        for (task, sentCount) in sent {
            let runs = Self.runs(of: task, from: previousCounters, to: counters)
            streaks[task] = Self.isDouble(runs, of: sentCount) ? streaks[task, default: 0] + 1 : nil
            if streaks[task] == Self.samplesNeeded { detected.append(task) }
        }
        return detected.sorted()
    }

    /// The runs of a task between two samples, on the workers that are in both.
    private static func runs(of task: String, from before: Counters, to after: Counters) -> Int {
        var runs = 0
        for (worker, counts) in after {
            guard let earlierCounts = before[worker] else { continue }
            runs += max(0, counts[task, default: 0] - earlierCounts[task, default: 0])
        }
        return runs
    }

    private static func isDouble(_ runs: Int, of sent: Int) -> Bool {
        // A run may fall on the other side of a sample.
        let tolerance = sent > 1 ? max(1, sent / 4) : 0
        return runs > sent && abs(runs - 2 * sent) <= tolerance
    }
}
