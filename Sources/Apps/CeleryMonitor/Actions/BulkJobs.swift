import ChardHistory
import ChardMonitorModel
import ServiceLifecycle
import Synchronization

/// Runs large bulk actions in the background, one at a time, and keeps their progress for the Tasks page.
final class BulkJobs: Sendable {
    /// Reports how many tasks are done, and returns whether to continue.
    typealias Advance = @Sendable (_ done: Int) -> Bool

    private let last = Mutex<JobRow?>(nil)
    private let running = Mutex<Task<Void, Never>?>(nil)

    /// The running job, or one of the last ten minutes.
    var current: JobRow? { last.withLock { $0 }.flatMap { $0.jobRuns || Format.now - $0.ended < 600 ? $0 : nil } }

    func cancel() { last.withLock { $0?.canCancel = false } }

    /// Waits for the tasks in progress and the audit log, because a retry is recorded before it is sent.
    func stop() async {
        cancel()
        await running.withLock { $0 }?.value
    }

    /// - Returns: The outcome of a small action, or else that the job has begun.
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
            var outcome = ""
            var isError = false
            do {
                outcome = try await work { done in
                    self.last.withLock { job in
                        job?.jobSeen = done
                        job?.jobLine = "\(Format.count(done)) done"
                        return job?.canCancel == true
                    }
                }
                if current?.canCancel == false { outcome = "Cancelled. \(outcome)" }
            } catch {
                outcome = monitor.redaction.text("Stopped at \(current?.jobLine ?? ""): \(ActionRunner.text(error))")
                isError = true
            }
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
}

struct CancelBulkJob: Action {
    static let name = "tasks-cancel"
    let subject = "bulk job"

    init(_ form: ActionForm) {}

    func run(_ monitor: Monitor, as identity: Identity) -> String {
        monitor.bulk.cancel()
        return "The job stops after the tasks in progress."
    }
}
