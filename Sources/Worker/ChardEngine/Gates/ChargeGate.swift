import Synchronization

/// Renews the throttle's charge of a redelivered message, which may have waited for its earlier delivery since
/// `LineGate`. An old charge would leave the throttle's window too early.
struct ChargeGate: Gate {
    let permits: Permits
    let classifier: Classifier
    let starts: StartCounter

    func applies(to run: TaskRun) -> Bool { run.isRepeat && isCharged(run) }

    func check(_ run: TaskRun) async -> Verdict {
        guard let (needs, refusal) = await renew(run) else { return .pass }
        await starts.uncount(run)
        return run.state.withLock(\.isSettled) ? .abandon : .wait(.inLine(needs, refusal))
    }

    func isCharged(_ run: TaskRun) -> Bool { run.state.withLock { $0.rare.permit?.budget != nil } }

    /// Charges the throttle again. Returns the run's needs and the denial if that fails, and nil otherwise.
    func renew(_ run: TaskRun) async -> (Needs, Scheduler.Refusal)? {
        guard let needs = try? await classifier.needs(of: run).get(), let rules = run.holds?.rules,
            var permit = run.state.withLock({ $0.rare.permit.take() })
        else { return nil }
        let refusal = await permits.charge(needs.cost, of: needs.line, rules, &permit)
        run.state.withLock { [permit] in $0.rare.permit = permit }
        return refusal.map { (needs, $0) }
    }
}
