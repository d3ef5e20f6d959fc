/// Runs a Swift task's body in a child process.
struct ProcessRunner: TaskRunner {
    let start: RunStart
    let pool: ProcessPool

    func execute(_ run: TaskRun) async -> RunReport {
        guard await start.announceAndRecord(run) else { return start.report(ofUnstarted: run) }
        return RunReport(await pool.execute(run))
    }
}
