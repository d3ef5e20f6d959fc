package import CeleryProtocol

/// A periodic task of another scheduler, translated to an entry of `beat.entries`.
package struct ForeignSchedule: Sendable {
    /// Why a periodic task, or a whole file, cannot be imported.
    package struct Problem: Error, CustomStringConvertible {
        package var description: String
    }

    package var name: String
    /// The entry as it would appear under `beat.entries`.
    package var definition: Result<CeleryMap, Problem> = .success([:])
    /// The time from which the old scheduler counted: usually the last run.
    package var lastRun: Timestamp?
    /// Whether `lastRun` is the time of a real run.
    package var hasRun = false
    /// Every way in which the entry differs from the original.
    package var notes: [String] = []

    /// The schedule for Celery's five crontab fields, which are strings, numbers or lists.
    static func crontab(_ fields: CeleryValue) -> CeleryValue {
        let texts = ["minute", "hour", "day_of_month", "month_of_year", "day_of_week"].map { name -> String in
            let value = fields[name]?.unlessNull ?? "*"
            let parts = (value.arrayValue ?? [value]).map { $0.stringValue ?? PythonRepr.str($0) }
            let text = parts.joined(separator: ",").filter { !$0.isWhitespace && !"[]".contains($0) }
            return text.isEmpty ? "*" : text
        }
        return ["crontab": .string(texts.joined(separator: " "))]
    }

    /// The schedule for an interval, which is rounded to milliseconds.
    mutating func interval(seconds: Double?) throws(Problem) -> CeleryValue {
        guard let seconds, (0.1...3650 * 86_400).contains(seconds) else {
            throw Problem(description: "its interval is not between 0.1 seconds and 3650 days")
        }
        let milliseconds = (seconds * 1000).rounded()
        let text = Duration.milliseconds(Int(milliseconds)).settingText
        if abs(milliseconds - seconds * 1000) > 0.0005 { notes.append("its interval is rounded to \(text)") }
        return .string(text)
    }

    /// Notes that an option for routing was not imported.
    mutating func noteRouting(_ key: String) {
        notes.append("\(key) is not supported and was skipped; the task goes to its queue, or follows Chard's routes")
    }

    /// The map without nulls and without empty lists, maps and strings.
    static func removingEmptyValues(_ map: CeleryMap) -> CeleryMap {
        let emptyValues: [CeleryValue] = [.null, .array([]), .map([:]), ""]
        return map.filter { !emptyValues.contains($0.value) }
    }
}
