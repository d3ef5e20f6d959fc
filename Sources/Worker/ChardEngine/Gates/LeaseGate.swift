/// Moves the message of a long task from the broker to a lease.
struct LeaseGate: Gate {
    let leases: TaskLeases
    let charges: ChargeGate

    func applies(to run: TaskRun) -> Bool { run.delivery.hold != nil }

    func check(_ run: TaskRun) async -> Verdict {
        guard let hold = run.delivery.hold else { return .pass }
        // The throttle's charge grows old while Redis is unavailable.
        let isCharged = charges.isCharged(run)
        return await leases.take(hold, run) { isCharged ? await charges.renew(run) == nil : true }
    }
}
