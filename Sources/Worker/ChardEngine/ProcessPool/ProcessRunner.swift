/// Runs a Swift task's body in a child process.
struct ProcessRunner: TaskRunner {
    let start: RunStart
    let pool: ProcessPool

    func execute(_ run: TaskRun) async -> RunReport {
        guard await start.announceAndRecord(run) else { return RunReport(.notStarted) }
        return RunReport(await pool.execute(run))
    }
}
