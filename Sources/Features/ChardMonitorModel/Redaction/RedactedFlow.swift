import CeleryWorker

/// Reads pauses, parked tasks and claims for display. Pages and commands use `FlowControl` only to change them.
package struct RedactedFlow: Sendable {
    private let flow: FlowControl
    private let redaction: Redaction

    package init(_ flow: FlowControl, _ redaction: Redaction) {
        self.flow = flow
        self.redaction = redaction
    }

    package func pauses() async throws -> [Pause] { try await flow.pauses().redacted(redaction) }

    /// - Parameter limit: The maximum number of lines for each queue.
    package func lines(limit: Int = 500) async throws -> [FlowControl.Line] {
        try await flow.lines(limit: limit).redacted(redaction)
    }

    package func claims(limit: Int) async throws -> [FlowControl.UniqueClaim] {
        try await flow.claims(limit: limit).redacted(redaction)
    }
}
