import CeleryWorker
import Foundation

/// The argument `agent_id` of tasks.
package enum AgentArgument {
    /// Rows must name an agent; those that come from none have this one.
    package static let none = UUID(uuid: (0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0))

    /// nil when it was not given.
    ///
    /// - Throws: `ExceptionRecord`: a Python `ValueError`, or `TypeError`.
    static func id(_ value: CeleryValue?) throws -> UUID? {
        guard let value = value?.unlessNull else { return nil }
        if let agent = uuid(value) { return agent }
        guard let text = value.stringValue else {
            throw ExceptionRecord.typeError("agent_id must be a UUID, not \(value.pythonTypeName)")
        }
        throw ExceptionRecord.valueError("agent_id must be a UUID, not \"\(text.prefix(60))\"")
    }

    /// From Python's `UUID`, or its text.
    static func uuid(_ value: CeleryValue) -> UUID? {
        value.stringValue.flatMap(UUID.init) ?? (try? CeleryDecoder().decode(UUID.self, from: value))
    }
}
