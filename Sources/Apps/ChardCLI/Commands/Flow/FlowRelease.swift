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
        func outcome(_ count: Int) -> String { "\(count) released" }
        var pauses = 0
        let count = try await celery.audited(
            "flow-release",
            task,
            outcome: outcome
        ) {
            var count = 0
            for claim in try await flow.claims(limit: .max) where claim.id == task || claim.task == task {
                if try await flow.release(claim) { count += 1 }
            }
            pauses = try await flow.resumeThrottles(of: task)
            guard count + pauses > 0 else {
                throw CeleryError.notRunning(
                    "\"\(task)\" holds no claim, and no pause of a throttle holds its tasks; `chard flow` lists both"
                )
            }
            return count
        }
        if pauses > 0 { print("Resumed \(pauses.counted("throttled key")).") }
        if count > 0 { print("Released \(count) claim\(count == 1 ? "" : "s").") }
    }
}
