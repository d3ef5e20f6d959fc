import ChardIO

/// Numbers a run's writes to shared state, so that another delivery of its message gives each write the same number.
///
/// Another delivery does not always repeat the same code: it resumes from a checkpoint, skips a `once` step, or finds
/// that a session exists. So writes are counted separately after each checkpoint, inside each step, and for each
/// operation or name. `python/chard_worker/_storage/write_names.py` does the same under `celery worker`.
struct WriteNumbers {
    enum Operation: String, Sendable { case create, update, write, delete, expire }

    /// The writes that are counted together.
    struct Series: Sendable {
        var key: String
        var operation: Operation
        /// The name that the task gave the write, or an empty string.
        var step: String
        /// The innermost `once` step that makes the write, or an empty string.
        var within: String
    }

    /// The position of a write in its series.
    struct Place: Sendable {
        /// The name of the series, which includes the checkpoint but not the key.
        var series: String
        var number: Int
        /// The write's number in format 3, which counted only by key and name. Nil if that number may have been another
        /// write's.
        var formerNumber: Int?
    }

    /// Identifies the last checkpoint, or the start of a task that has found none.
    private var mark = ""
    /// The mark before the current one, which is stored with the checkpoint. It gives checkpoints with equal values
    /// different marks.
    private var previousMark = ""
    /// The number of writes in each series since the last checkpoint. The keys are bytes, because Swift's strings treat
    /// different encodings of a letter as equal.
    private var counts: [[UInt8]: Int] = [:]
    /// The counts of format 3. Nil once they may differ from those of an earlier delivery.
    private var formerCounts: [[UInt8]: Int]? = [:]
    /// The documents whose writes no longer follow the order of an earlier delivery.
    private var unordered: Set<[UInt8]> = []

    /// The position that the next write of a series will have.
    func next(in series: Series) -> Place {
        let name = name(series)
        return Place(
            series: name,
            number: counts[Self.counter(series.key, name)] ?? 0,
            formerNumber: formerCounts.map { $0[Self.counter(series.key, series.step)] ?? 0 }
        )
    }

    /// Counts a write, and returns its position.
    mutating func take(in series: Series) -> Place {
        let place = next(in: series)
        counts[Self.counter(series.key, place.series)] = place.number + 1
        formerCounts?[Self.counter(series.key, series.step), default: 0] += 1
        return place
    }

    /// Frees the position of a write that has failed, because another delivery may not run into the same conflict.
    mutating func giveBack(_ place: Place, in series: Series) {
        let counter = Self.counter(series.key, place.series)
        guard counts[counter] == place.number + 1 else { return }
        counts[counter] = place.number
        formerCounts?[Self.counter(series.key, series.step), default: 1] -= 1
    }

    /// Stops counting in format 3, because the run may skip writes that an earlier delivery has made.
    mutating func leaveFormerNumbering() { formerCounts = nil }

    func comparesOrder(of key: String) -> Bool { !unordered.contains(Array(key.utf8)) }

    mutating func stopComparingOrder(of key: String) { unordered.insert(Array(key.utf8)) }

    /// Records that the run has read its checkpoint. Only the first call counts, because later the run reads its own.
    mutating func resume(from checkpoint: [UInt8]?, after previous: String) {
        guard mark.isEmpty else { return }
        if checkpoint != nil { leaveFormerNumbering() }
        advance(to: checkpoint, after: previous)
    }

    /// The mark to store with a new checkpoint. A task may store the checkpoint that it has resumed from again, which
    /// keeps its mark.
    func mark(before checkpoint: [UInt8]) -> String {
        counts.isEmpty && Self.mark(of: checkpoint, after: previousMark) == mark ? previousMark : mark
    }

    /// Starts counting again after a checkpoint, unless that is the current one.
    mutating func advance(to checkpoint: [UInt8]?, after previous: String) {
        let new = Self.mark(of: checkpoint, after: previous)
        guard new != mark else { return }
        mark = new
        previousMark = previous
        counts = [:]
    }

    private func name(_ series: Series) -> String {
        "\(mark)\n\(series.within)\n" + (series.step.isEmpty ? series.operation.rawValue : "step \(series.step)")
    }

    private static func counter(_ key: String, _ name: String) -> [UInt8] { Array("\(key)\n\(name)".utf8) }

    private static func mark(of checkpoint: [UInt8]?, after previous: String) -> String {
        Digest.hex(Digest.sha256(Array(previous.utf8) + (checkpoint.map(Digest.sha256) ?? [])).prefix(16))
    }
}
