import ChardMonitorModel

/// What a bulk action left alone, by reason.
package struct SkippedTasks: Sendable, Hashable {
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
        let rest = sorted.dropFirst(Self.maxReasons).reduce(0) { $0 + $1.value }
        return sorted.prefix(Self.maxReasons).map { " \(Format.count($0.value)) skipped: \($0.key)" }.joined()
            + (rest > 0 ? " \(Format.count(rest)) skipped for other reasons." : "")
    }
}
