import CeleryWorker
import ChardAlerts
import ChardHistory
import ChardIO
import ChardMonitorModel
import ChardStores
import Synchronization

/// Looks for `once` steps in doubt in the background, so that the Overview and the menu do not wait for Redis.
final class DoubtWatch: Sendable {
    private static let timeout = Duration.seconds(5)

    /// The last listing, and when it began.
    private let state = Mutex<(steps: [DoubtfulStep], time: Double)>(([], 0))

    /// The steps in doubt, without redaction. While Redis is unavailable, these are the last known ones.
    var current: [DoubtfulStep] { state.withLock { $0.steps } }

    func run(_ monitor: Monitor) async {
        while !Task.isCancelled {
            // Errors are ignored, because the dependency check of Redis reports an outage.
            _ = try? await withTimeout(Self.timeout, "listing steps in doubt") {
                try await self.refresh(monitor.celery)
            }
            try? await Task.sleep(for: monitor.settings.brokerInterval)
        }
    }

    /// Lists the steps in Redis now, and updates `current`.
    func refresh(_ celery: Celery) async throws -> [DoubtfulStep] {
        let began = WallClock.seconds
        let steps = try await celery.onceStore?.stepsInDoubt() ?? []
        // A slower listing that began earlier must not bring back a step that has just been resolved.
        state.withLock { state in
            if began >= state.time { state = (steps: steps, time: began) }
        }
        return steps
    }
}

extension FindingRules {
    static func doubts(_ steps: [DoubtfulStep]) -> [Finding] {
        guard !steps.isEmpty else { return [] }
        let isOne = steps.count == 1
        return [
            Finding(
                severity: .warning,
                text: "\(Format.number(steps.count, "step")) of once \(isOne ? "is" : "are") in doubt.",
                advice: "Check whether \(isOne ? "it" : "each") took effect, and resolve it as done or as not done.",
                link: DoubtsPage.path,
                seen: steps.compactMap(\.since).min()
            )
        ]
    }
}

extension Monitor {
    /// Redacts a step. Its name is often made from its task's arguments, so their secret values are removed too.
    func redacted(_ step: DoubtfulStep) -> DoubtfulStep {
        step.redacted(redaction.hiding(step.taskID.flatMap { secrets[$0] }))
    }
}
