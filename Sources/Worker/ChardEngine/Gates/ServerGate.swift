import CeleryProtocol

/// Keeps a task that waits for a server from starting while that server is unavailable, so that its code is not
/// repeated.
///
/// Such a message always has an ETA, so `Gates.mayApply` is true for it.
struct ServerGate: Gate {
    let celery: Celery
    let clock: any EngineClock

    func applies(to run: TaskRun) -> Bool { run.message.awaitedServer != nil }

    func check(_ run: TaskRun) async -> Verdict {
        guard let awaited = run.message.awaitedServer, let servers = celery.awaitedServers,
            let delay = await servers.delay(for: awaited)
        else { return .pass }
        UnavailableServers.note(await servers.displayName(of: awaited), awaitedBy: run, for: delay, celery)
        return .wait(.until(Timestamp(microsecondsSince1970: clock.wallTime).advanced(by: delay)))
    }
}
