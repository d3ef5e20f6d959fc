/// The parts of flow control that gates, the release and the background loop share.
struct FlowParts: Sendable {
    let state: FlowState
    let keys: FlowKeys
    let slots: FlowSlots
    let parking: Parking
    let followers: Followers

    init(
        _ site: WorkerSite,
        _ pool: WorkerPool,
        _ broker: BrokerSide,
        outbox: Outbox,
        events: EventSink,
        troubles: Troubles,
        python: (any PythonHost)?
    ) {
        state = FlowState(site.celery)
        keys = FlowKeys(site, python: python)
        slots = FlowSlots(site, state, pool, broker, troubles)
        parking = Parking(site, state, slots, pool, broker, outbox: outbox, events: events, troubles: troubles)
        followers = Followers(site, state, python: python)
    }

    func gates(_ revocations: Revocations, _ broker: BrokerSide, _ clock: any EngineClock) -> [any Gate] {
        [
            PauseGate(flow: state, keys: keys, clock: clock),
            DebounceGate(flow: state, keys: keys, followers: followers, revocations: revocations, clock: clock),
            UniqueGate(flow: state, keys: keys, followers: followers, revocations: revocations, clock: clock),
            ConcurrencyGate(flow: state, keys: keys, broker: broker, clock: clock),
            WatchGate(flow: state),
        ]
    }
}
