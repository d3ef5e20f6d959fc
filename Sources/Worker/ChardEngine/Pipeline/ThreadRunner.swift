/// Runs a task's body on the worker's own threads.
final class ThreadRunner: TaskRunner {
    private let start: RunStart

    init(_ start: RunStart) { self.start = start }

    @inline(__always)
    func execute(_ run: TaskRun) async -> RunReport {
        guard await start.announceAndRecord(run) else { return start.report(ofUnstarted: run) }
        return RunReport(await Execution.execute(run, TaskContext(run: run, services: start.services)))
    }
}
