/// The parts of flow control that gates, the release and the background loop share.
struct FlowComponents: Sendable {
    let state: FlowState
    let keys: FlowKeys
    let slots: FlowSlots
    let parking: Parking
    let followers: DuplicateResults

    init(_ resources: EngineResources) {
        let site = resources.site
        state = FlowState(site.celery)
        keys = FlowKeys(site, python: resources.pythonHost)
        slots = FlowSlots(site, state, resources.pool, resources.broker, site.celery.troubles)
        parking = Parking(resources, state, slots)
        followers = DuplicateResults(site, state, python: resources.pythonHost)
    }

    func gates(_ revocations: Revocations, _ broker: BrokerSide, _ clock: any EngineClock) -> [any Gate] {
        [
            PauseGate(flow: state, keys: keys, clock: clock),
            DebounceGate(flow: state, keys: keys, followers: followers, revocations: revocations, clock: clock),
            UniqueGate(flow: state, keys: keys, followers: followers, revocations: revocations, clock: clock),
            ConcurrencyGate(flow: state, keys: keys, broker: broker, clock: clock),
            CrashWatchGate(flow: state),
        ]
    }
}
