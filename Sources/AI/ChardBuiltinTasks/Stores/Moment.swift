import CeleryWorker

/// Moments in the arguments of tasks: Python's `datetime` or `date`, or ISO 8601; without a zone, UTC.
enum Moment {
    static func timestamp(_ value: CeleryValue) -> Timestamp? {
        switch value {
        case .string(let text), .datetime(let text), .date(let text): Timestamp(iso: text)
        default: nil
        }
    }

    /// The argument of a task, or nil when it was not given.
    ///
    /// - Throws: `ExceptionRecord`: a Python `ValueError` or `TypeError` that names the argument.
    static func argument(_ value: CeleryValue?, _ name: String) throws -> Timestamp? {
        guard let value = value?.unlessNull else { return nil }
        if let moment = timestamp(value) { return moment }
        let expected = "\(name) must be an ISO 8601 timestamp, e.g. 2026-11-21T12:00:00Z"
        guard let text = value.stringValue else {
            throw ExceptionRecord.typeError("\(expected), not \(value.pythonTypeName)")
        }
        throw ExceptionRecord.valueError("\(expected), not \"\(text.prefix(40))\"")
    }
}
