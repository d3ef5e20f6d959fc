import CeleryProtocol
import OrderedCollections

/// How far a running task is, from the `meta` of `update_state` or from the fields of a custom event.
package struct TaskProgress: Sendable, Hashable {
    /// The completed share, from 0 to 1.
    package var fraction: Double
    /// `current` and `total` are nil if the task reports only a percentage.
    private var current: Double?
    private var total: Double?
    /// The task's own description of what it is doing.
    package var label: String?

    // The keys that apps commonly use, in order of preference.
    private static let currentKeys = ["current", "done", "completed", "processed", "step", "progress", "count"]
    private static let totalKeys = ["total", "max", "steps", "total_steps", "of"]
    private static let percentKeys = ["percent", "percentage", "process_percent", "pct"]
    package static let labelKeys = ["description", "status", "message", "stage", "step"]

    /// Returns nil if the value has no usable numbers.
    package init?(_ value: CeleryValue) {
        guard let outer = value.mapValue else { return nil }
        let map = outer["progress"]?.mapValue ?? outer["meta"]?.mapValue ?? outer
        func number(_ keys: [String]) -> Double? {
            keys.lazy.compactMap { map[$0]?.doubleValue }.first { (0..<1e15).contains($0) }
        }
        if let current = number(Self.currentKeys), let total = number(Self.totalKeys), total > 0 {
            fraction = min(1, current / total)
            self.current = current
            self.total = total
        } else if let percent = number(Self.percentKeys), percent <= 100 {
            fraction = percent / 100
        } else if let progress = number(["progress"]), progress <= 100 {
            // Apps use this key for fractions and for percentages.
            if case .double? = map["progress"], progress <= 1 {
                fraction = progress
            } else {
                fraction = progress / 100
            }
        } else {
            return nil
        }
        label = Self.labelKeys.lazy.compactMap { map[$0]?.stringValue }.first { !$0.isEmpty }
    }

    /// Reads what `json` wrote.
    package init?(json: String) {
        guard let value = try? JSONParser.parse(Array(json.utf8)) else { return nil }
        self.init(value)
    }

    /// The form in which the history stores the progress.
    package var json: String {
        var map: CeleryMap = ["percent": .double(fraction * 100)]
        map["current"] = current.map(CeleryValue.double)
        map["total"] = total.map(CeleryValue.double)
        map["description"] = label.map { .string(TaskEventReading.cut($0, to: 300)) }
        return String(decoding: JSONWriter.bytes(.map(map)), as: UTF8.self)
    }

    /// The percentage, rounded down so that only a finished count is 100.
    package var percent: Int { Int(fraction * 100 + 1e-9) }

    /// The text for a page, such as `3 of 10 · 30 %`.
    package var text: String {
        guard let current, let total else { return "\(percent) %" }
        func shown(_ number: Double) -> String {
            number == number.rounded() ? Format.count(Int(number)) : "\((number * 100).rounded() / 100)"
        }
        return "\(shown(current)) of \(shown(total)) · \(percent) %"
    }
}
