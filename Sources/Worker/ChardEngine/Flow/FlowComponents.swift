/// The parts of flow control that gates, the release and the background loop share.
struct FlowComponents: Sendable {
    let state: FlowState
    let keys: FlowKeys
    let classifier: Classifier
    let lines: WaitingLines
    let followers: DuplicateResults

    init(_ resources: EngineResources, _ rates: RateLimits) {
        let context = resources.context
        state = FlowState(context.celery)
        keys = FlowKeys(context, python: resources.pythonHost)
        let servers = ServerNeeds(resources, state)
        classifier = Classifier(keys: keys, rates: rates, servers: servers, pool: resources.pool)
        lines = WaitingLines(
            permits: Permits(
                flow: state,
                rates: rates,
                servers: servers,
                runners: resources.pool.runners,
                broker: resources.broker,
                troubles: context.celery.troubles,
                clock: context.clock
            ),
            holdingQueues: state.holdingQueues,
            listing: ParkedTaskListing(),
            pool: resources.pool,
            broker: resources.broker,
            events: resources.events,
            hasTurns: resources.embedding?.hasOneMessage != true
        )
        followers = DuplicateResults(context, state, python: resources.pythonHost)
    }
}
