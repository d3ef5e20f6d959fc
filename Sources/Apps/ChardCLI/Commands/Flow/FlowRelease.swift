import ArgumentParser
import CeleryWorker

/// `chard flow release`: frees the claims of unique tasks.
struct FlowRelease: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "release",
        abstract: "Release the claims of a unique task, so that its next duplicate runs.",
        discussion: """
            The task that holds a claim is not stopped. `chard flow` lists the claims. With a task name, it also ends the \
            pauses that Throttled has set for that task.
            """
    )

    @OptionGroup(title: SettingsOptions.title) var settings: SettingsOptions

    @Argument(help: "The ID of the task that holds the claim, or a task name for all of its claims.")
    var task: String

    func run() async throws {
        let celery = Celery(configuration: try settings.load().quiet)
        defer { celery.close() }
        let flow = try FlowControl(celery)

        var resumedCount = 0
        func outcome(_ count: Int) -> String { "\(count) released" }
        let releasedCount = try await celery.audited("flow-release", task, outcome: outcome) {
            let releasedCount = try await releaseClaims(with: flow)
            resumedCount = try await flow.resumeThrottles(of: task)
            guard releasedCount + resumedCount > 0 else {
                throw CeleryError.notRunning(
                    "\"\(task)\" holds no claim, and no pause of a throttle holds its tasks; `chard flow` lists both"
                )
            }
            return releasedCount
        }

        if resumedCount > 0 { print("Resumed \(resumedCount.counted("throttled key")).") }
        if releasedCount > 0 { print("Released \(releasedCount) claim\(releasedCount == 1 ? "" : "s").") }
    }

    /// Releases the claims that the argument selects, and returns their number.
    private func releaseClaims(with flow: FlowControl) async throws -> Int {
        var count = 0
        for claim in try await flow.claims(limit: .max) where claim.id == task || claim.task == task {
            if try await flow.release(claim) { count += 1 }
        }
        return count
    }
}
