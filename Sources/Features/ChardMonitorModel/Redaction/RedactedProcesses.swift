import CeleryProtocol
import ChardDurableProcesses
import ProcessEngine

/// Reads durable processes for display. The secrets of a process's input are also removed from its results and errors.
package struct RedactedProcesses: Sendable {
    private let engine: ProcessEngine
    private let redaction: Redaction

    package init(_ engine: ProcessEngine, _ redaction: Redaction) {
        self.engine = engine
        self.redaction = redaction
    }

    /// Its state is built from the redacted events, so no part of it can be missed.
    package func process(_ id: String) async throws -> ProcessDetails? {
        try await engine.process(id) { summary, changes in
            let given = changes.flatMap(\.events).filter { [.started, .corrected, .signalled].contains($0.kind) }
            let redaction = redaction.hidingSecrets(args: .array(given.compactMap(\.value)), kwargs: .null)
            summary.reason = redaction.text(summary.reason)
            for index in changes.indices { changes[index].events = changes[index].events.redacted(redaction) }
        }
    }

    package func summaries(_ summaries: [ProcessSummary]) async throws -> [ProcessSummary] {
        guard redaction.isEnabled else { return summaries }
        let inputs = try await engine.inputs(of: summaries.filter { $0.reason != nil }.map(\.id))
        return summaries.map { summary in
            var shown = summary
            let redaction = redaction.hidingSecrets(args: .null, kwargs: .map(inputs[summary.id] ?? [:]))
            shown.reason = redaction.text(summary.reason)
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
        shown.text = redaction.text(text)
        return shown
    }
}
