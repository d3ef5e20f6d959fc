/// Moves the message of a long task from the broker to a lease.
struct LeaseGate: Gate {
    let leases: TaskLeases

    func applies(to run: TaskRun) -> Bool { run.delivery.hold != nil }

    func check(_ run: TaskRun) async -> Verdict {
        guard let hold = run.delivery.hold else { return .pass }
        return await leases.take(hold, run)
    }
}
