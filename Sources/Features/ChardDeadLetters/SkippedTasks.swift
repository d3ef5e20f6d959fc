import ChardMonitorModel

/// Counts the tasks that a bulk action has skipped, by reason.
package struct SkippedTasks: Sendable, Hashable {
    /// `text` names only this many of the most frequent reasons.
    private static let maxReasons = 3

    private var reasons: [String: Int] = [:]

    package init() {}

    package var count: Int { reasons.values.reduce(0, +) }

    package mutating func add(_ reason: String, count: Int = 1) {
        if count > 0 { reasons[reason, default: 0] += count }
    }

    /// Sentences to append to a message, each with a space before it.
    package var text: String {
        let sorted = reasons.sorted { ($1.value, $0.key) < ($0.value, $1.key) }
        var sentences = sorted.prefix(Self.maxReasons).map { reason, count in
            " \(Format.count(count)) skipped: \(reason)"
        }
        let others = sorted.dropFirst(Self.maxReasons).reduce(0) { $0 + $1.value }
        if others > 0 { sentences.append(" \(Format.count(others)) skipped for other reasons.") }
        return sentences.joined()
    }
}
