import CeleryProtocol

/// Rejects a task that has expired or was revoked, and delays one whose ETA has not come.
struct AdmissionGate: Gate {
    let revocations: Revocations
    let clock: any EngineClock

    func applies(to run: TaskRun) -> Bool {
        run.message.eta != nil || run.message.expires != nil
            || (!revocations.isEmpty && revocations.revocation(of: run.message) != nil)
    }

    func check(_ run: TaskRun) -> Verdict {
        let revocation = revocations.revocation(of: run.message)
        switch Admission.decide(run.message, task: run.known, now: clock.wallTime, revocation: revocation) {
        case .run: return .pass
        case .later(_, let eta): return .wait(.until(eta))
        case .turnAway(let refusal):
            if revocation == .id { revocations.endPending(after: run) }
            return .refuse(refusal)
        }
    }
}
