/// The parts of flow control that gates, the release and the background loop share.
struct FlowComponents: Sendable {
    let state: FlowState
    let keys: FlowKeys
    let slots: FlowSlots
    let parking: Parking
    let lines: WaitingLines
    let followers: DuplicateResults

    init(_ resources: EngineResources, _ rates: RateLimits) {
        let context = resources.context
        let table = LineTable(resources.pool, makesCalls: resources.embedding?.hasOneMessage != true)
        state = FlowState(context.celery)
        keys = FlowKeys(context, python: resources.pythonHost)
        let waiters = LineWaiters(resources, table)
        slots = FlowSlots(resources, state, table, waiters)
        parking = Parking(resources, state, table, rates)
        let keyed = KeyedPermits(resources: resources, flow: state, slots: slots, rates: rates, waiters: waiters)
        let permits = Permits(flow: state, table: table, slots: slots, rates: rates, keyed: keyed, clock: context.clock)
        lines = WaitingLines(resources, table, parking, permits)
        followers = DuplicateResults(context, state, python: resources.pythonHost)
    }
}
