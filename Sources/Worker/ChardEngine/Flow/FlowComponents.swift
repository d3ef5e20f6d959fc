/// The parts of flow control that gates, the release and the background loop share.
struct FlowComponents: Sendable {
    let state: FlowState
    let keys: FlowKeys
    let slots: FlowSlots
    let parking: Parking
    let followers: DuplicateResults

    init(_ resources: EngineResources) {
        let context = resources.context
        state = FlowState(context.celery)
        keys = FlowKeys(context, python: resources.pythonHost)
        slots = FlowSlots(context, state, resources.pool, resources.broker, context.celery.troubles)
        parking = Parking(resources, state, slots)
        followers = DuplicateResults(context, state, python: resources.pythonHost)
    }

    func gates(_ revocations: Revocations, _ broker: ConsumerHandle, _ clock: any EngineClock) -> [any Gate] {
        [
            PauseGate(flow: state, keys: keys, clock: clock),
            DebounceGate(flow: state, keys: keys, followers: followers, revocations: revocations, clock: clock),
            UniqueGate(flow: state, keys: keys, followers: followers, revocations: revocations, clock: clock),
            ConcurrencyGate(flow: state, keys: keys, broker: broker, clock: clock),
            CrashWatchGate(flow: state),
        ]
    }
}
