import ChardHistory
import ChardMonitorModel
import ServiceLifecycle
import Synchronization

/// Runs large bulk actions in the background, one at a time, and keeps their progress for the Tasks page.
final class BulkJobs: Sendable {
    /// Reports how many tasks are done, and returns whether to continue.
    typealias Advance = @Sendable (_ done: Int) -> Bool

    /// A job that has ended is shown for this many seconds.
    private static let retention = 600.0

    private let last = Mutex<JobRow?>(nil)
    private let running = Mutex<Task<Void, Never>?>(nil)

    /// The running job, or one that has ended recently.
    var current: JobRow? {
        guard let job = last.withLock({ $0 }), job.jobRuns || Format.now - job.ended < Self.retention else {
            return nil
        }
        return job
    }

    /// Asks the running job to stop, which it notices when it next reports progress.
    func cancel() { last.withLock { $0?.canCancel = false } }

    /// Cancels the job, and waits for its tasks in progress and for the audit log, because a retry is recorded before
    /// it is sent.
    func stop() async {
        cancel()
        await running.withLock { $0 }?.value
    }

    /// Runs a small action at once, and starts a large one as a job.
    ///
    /// - Parameters:
    ///   - action: The action's name in the audit log.
    ///   - verb: The first word of the job's title.
    /// - Returns: The outcome of a small action, or a note that the job has begun.
    func run(
        _ action: String,
        _ verb: String,
        _ ids: [String],
        by identity: Identity,
        _ monitor: Monitor,
        _ work: @escaping @Sendable (Advance) async throws -> String
    ) async throws -> String {
        guard ids.count > BulkTasks.most else {
            // The web server waits for this request before it stops.
            let outcome = try await work { _ in !Task.isShuttingDownGracefully }
            return Task.isShuttingDownGracefully ? "Cancelled. \(outcome)" : outcome
        }

        let title = "\(verb) \(Format.number(ids.count, "task"))"
        try last.withLock { job in
            if job?.jobRuns == true {
                throw PageError.badRequest("Another job is running. Wait for it, or cancel it on the Tasks page.")
            }
            job = JobRow(
                jobTitle: "\(title), by \(identity.name)",
                jobTotal: ids.count,
                cancelPath: "/actions/\(CancelBulkJob.name)"
            )
        }

        let task = Task {
            let (outcome, isError) = await perform(work, redaction: monitor.redaction)
            last.withLock { $0?.end(outcome, isError: isError) }
            await Audit(monitor: monitor).note(
                nil,
                who: identity.name,
                action: action,
                subject: title,
                outcome: outcome,
                isError: isError
            )
        }
        running.withLock { $0 = task }
        return "Started a job: \(title). The Tasks page shows its progress."
    }

    private func perform(
        _ work: @Sendable (Advance) async throws -> String,
        redaction: Redaction
    ) async -> (outcome: String, isError: Bool) {
        do {
            let outcome = try await work { done in self.recordProgress(done) }
            return (current?.canCancel == false ? "Cancelled. \(outcome)" : outcome, false)
        } catch {
            return (redaction.text("Stopped at \(current?.jobLine ?? ""): \(ActionRunner.text(error))"), true)
        }
    }

    /// - Returns: Whether the job should continue.
    private func recordProgress(_ done: Int) -> Bool {
        last.withLock { job in
            job?.jobSeen = done
            job?.jobLine = "\(Format.count(done)) done"
            return job?.canCancel == true
        }
    }
}

/// Cancels the running bulk job.
struct CancelBulkJob: Action {
    static let name = "tasks-cancel"
    let subject = "bulk job"

    init(_ form: ActionForm) {}

    func run(_ monitor: Monitor, as identity: Identity) -> String {
        monitor.bulk.cancel()
        return "The job stops after the tasks in progress."
    }
}
