import CeleryProtocol
import ChardDurableProcesses
import ProcessEngine

/// Reads durable processes for display. A secret in a process's input, results or signals is also removed from its
/// other values.
package struct RedactedProcesses: Sendable {
    private let engine: ProcessEngine
    private let redaction: Redaction

    package init(_ engine: ProcessEngine, _ redaction: Redaction) {
        self.engine = engine
        self.redaction = redaction
    }

    /// Reads one process. Its state is built from the redacted events, so no part of it can be missed.
    package func process(_ id: String) async throws -> ProcessDetails? {
        try await engine.process(id) { summary, changes in
            let values = changes.flatMap(\.events).compactMap(\.value)
            let redaction = redaction.hidingSecrets(args: .array(values), kwargs: .null)
            summary.reason = summary.reason.map(redaction.reason)
            for index in changes.indices { changes[index].events = changes[index].events.redacted(redaction) }
        }
    }

    /// Redacts the reasons in summaries, which can quote the values of their processes.
    package func summaries(_ summaries: [ProcessSummary]) async throws -> [ProcessSummary] {
        guard redaction.isEnabled else { return summaries }
        let values = try await engine.earlyValues(of: summaries.filter { $0.reason != nil }.map(\.id))
        return summaries.map { summary in
            var shown = summary
            let redaction = redaction.hidingSecrets(args: .array(values[summary.id] ?? []), kwargs: .null)
            shown.reason = summary.reason.map(redaction.reason)
            return shown
        }
    }

    package func processes(
        _ filter: ProcessFilter,
        after last: ProcessSummary? = nil,
        limit: Int
    ) async throws -> [ProcessSummary] {
        try await summaries(engine.processes(filter, after: last, limit: limit))
    }

    package func inputs(of keys: [String]) async throws -> [String: CeleryMap] {
        try await engine.inputs(of: keys).mapValues(redaction.map)
    }
}

extension ProcessEvent: Redactable {
    package func redacted(_ redaction: Redaction) -> ProcessEvent {
        var shown = self
        shown.value = value.map(redaction.value)
        // The text of these events is a name, or a marker from which the state is built.
        let isName = [.started, .skipped, .retired, .released, .signalled, .received, .migrated].contains(kind)
        if !isName { shown.text = text.map(redaction.reason) }
        return shown
    }
}

extension Redaction {
    /// Redacts an error of a process. Step names are skipped: in `step refresh_token: timed out`, the name would look
    /// like that of a secret.
    func reason(_ reason: String) -> String {
        var shown = ""
        var start = reason.startIndex
        for step in reason.ranges(of: #/\bstep [\w.-]+: /#) {
            shown += text(String(reason[start..<step.lowerBound])) + reason[step]
            start = step.upperBound
        }
        return shown + text(String(reason[start...]))
    }
}
