import CeleryProtocol
import ChardDurableProcesses
import OrderedCollections

/// One step of a process as the command line, the API and the monitor show it.
package struct StepReport: Sendable {
    /// One attempt: a task that was sent, or a subprocess that was started.
    package struct Attempt: Sendable {
        package enum Outcome: String, Sendable {
            case running, succeeded, failed
            case inDoubt = "in_doubt"
            case late = "succeeded_late"
        }

        /// The ID of the task or subprocess.
        package var id: String
        package var job: Job
        package var outcome = Outcome.running
        package var isCompensated = false
        /// Whether this is the compensation of an attempt.
        package var isCompensation = false
        /// Milliseconds since 1970.
        package var began = 0
        package var ended: Int?
        package var result = CeleryValue.null
        package var error: String?

        /// The outcome in words.
        package var text: String {
            let words = outcome.rawValue.replacing("_", with: " ")
            return isCompensated ? words + ", compensated" : words
        }

        /// At most `limit` attempts, in their order. Plain successes are left out first, then failures, and older
        /// attempts before newer ones.
        package static func mostRelevant(_ attempts: [Attempt], limit: Int) -> [Attempt] {
            let byRelevance = attempts.indices.sorted { left, right in
                (attempts[left].relevance, left) > (attempts[right].relevance, right)
            }
            return byRelevance.prefix(limit).sorted().map { attempts[$0] }
        }

        private var relevance: Int {
            switch outcome {
            case .late, .inDoubt: 3
            case .running: 2
            case .failed: 1
            case .succeeded: 0
            }
        }
    }

    package var definition: StepDefinition
    package var state: StepState
    /// The attempts of all items and rounds, oldest first.
    package var attempts: [Attempt]
    /// The attempts, their compensations, and the waits of approvals, timers and signals.
    package var runs: [Attempt]
    /// Whether the step succeeded twice, and an operator must keep or compensate the extra success.
    package var hasExtraSuccess: Bool
    /// Whether its compensation, or that of an item or an earlier attempt, has begun and not succeeded.
    package var isCompensating: Bool
    /// Why such a compensation last failed.
    package var undoError: String?

    package var name: String { definition.name }

    /// The ID of the latest task or subprocess. It is nil for a step with `each`, which has one for each item.
    package var calledID: String? { definition.each == nil ? attempts.last?.id : nil }

    /// The queue that the step names. Without one, the routes of the worker that sends the task decide.
    package var queue: String? { if case .task(let task) = definition.work { task.queue } else { nil } }

    /// The current round, if this is the last step of a loop.
    package var round: Int? { definition.loop == nil ? nil : state.job.round }

    /// What the status alone does not say.
    package var remarks: [String] {
        var remarks: [String] = []
        if !state.items.isEmpty {
            remarks.append("\(state.items.count { $0.status == .done }) of \(state.items.count) items done")
        }
        if let round, state.job.status != .skipped, round > 1 || state.job.status != .pending {
            remarks.append("round \(round)")
        }
        if state.job.isBypassed { remarks.append("branch not taken") }
        if state.job.isManual { remarks.append("by an operator") }
        for (outcome, words) in [(Attempt.Outcome.inDoubt, "in doubt"), (.late, "succeeded late")] {
            let count = attempts.count { $0.outcome == outcome }
            if count > 0 { remarks.append("\(count) \(count == 1 ? "attempt" : "attempts") \(words)") }
        }
        if hasExtraSuccess { remarks.append("succeeded twice") }
        if isCompensating, ![.undoing, .undoResting].contains(state.job.status) { remarks.append("compensating") }
        return remarks
    }

    package var error: String? { undoError ?? state.job.error }

    package var json: CeleryValue {
        func text(_ text: String?) -> CeleryValue { text.map(CeleryValue.string) ?? .null }
        func time(_ time: Int?) -> CeleryValue {
            text(time.map { Timestamp(microsecondsSince1970: Int64($0) * 1000).iso })
        }

        let attempts = attempts.map { attempt -> CeleryValue in
            [
                "id": .string(attempt.id),
                "item": attempt.job.item.map(CeleryValue.int) ?? .null,
                "outcome": .string(attempt.outcome.rawValue),
                "compensated": .bool(attempt.isCompensated),
            ]
        }
        return [
            "kind": .string(definition.kind),
            "target": text(definition.target),
            "queue": text(queue),
            "finally": .bool(definition.isFinally),
            "status": .string(state.job.status.rawValue),
            "result": state.result,
            "error": text(error),
            "error_type": text(state.job.errorType?.name),
            "round": round.map(CeleryValue.int) ?? .null,
            "started": time(state.job.began),
            "ended": time(state.job.ended),
            "succeeded_twice": .bool(hasExtraSuccess),
            "attempts": .array(attempts),
        ]
    }
}
