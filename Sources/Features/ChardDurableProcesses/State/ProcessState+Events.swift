import CeleryProtocol
import OrderedCollections

extension ProcessState {
    /// How many IDs of signals are remembered.
    private static let maxSignalIDs = 1000

    /// Replays events.
    package init(replaying events: some Sequence<(event: ProcessEvent, time: Int)>) {
        self.init()
        for (event, time) in events { apply(event, at: time) }
    }

    /// Applies an event. It makes no decisions, so that events of earlier versions keep their meaning.
    ///
    /// - Parameter time: Milliseconds since 1970.
    package mutating func apply(_ event: ProcessEvent, at time: Int) {
        if let id = event.request { signalIDs = signalIDs.suffix(Self.maxSignalIDs - 1) + [id] }
        if let job = event.job { return apply(event, to: job, at: time) }
        switch event.kind {
        case .started:
            (input, inputArtifact) = (event.value?.mapValue ?? [:], event.artifact)
            (started, status, deadline) = (time, event.status ?? .running, event.until)
            calls = max(calls, event.former ?? 0)
            if let text = event.text, let call = event.call {
                parent = Parent(process: text, call: call, depth: event.depth ?? 1)
            }
        case .admitted: (status, deadline) = (.running, event.until)
        case .signalled: signals[event.text ?? "", default: []].append(event.value ?? .null)
        case .received:
            let name = event.text ?? ""
            signals[name]?.removeFirst()
            if signals[name]?.isEmpty == true { signals[name] = nil }
        case .undoing:
            (status, outcome, reason) = (.undoing, event.status ?? .failed, event.text ?? reason)
            (cause, errorType, deadline, ending, reopenedFrom) = (reason, event.type, nil, nil, nil)
        case .stuck:
            (status, reason, deadline) = (.stuck, event.text, nil)
            if outcome == nil, ending == nil, reopenedFrom == nil { errorType = event.type }
        case .corrected: (input, inputArtifact) = (event.value?.mapValue ?? [:], event.artifact)
        case .claimed:
            if isClaimed, !status.isOver, let call = parent?.call, call != event.call { earlierClaims.append(call) }
            parent?.call = event.call ?? 0
            isClaimed = true
        case .resumed where reopenedFrom != nil: (status, reason) = (.undoing, cause)
        case .resumed where ending != nil: (status, reason) = (.running, cause)
        case .resumed:
            (status, outcome, ended, reason, output) = (event.status ?? .running, nil, nil, nil, .null)
            (outputArtifact, cause, errorType, deadline) = (nil, nil, nil, event.until)
        case .finishing:
            (status, ending, outcome, deadline) = (.running, event.status, nil, nil)
            (reason, cause) = (event.text, event.text)
        case .finished:
            (status, ended, output, outcome) = (event.status ?? .completed, time, event.value ?? .null, nil)
            (reason, outputArtifact) = (event.text ?? reason, event.artifact)
            (ending, deadline, cause, earlierClaims) = (nil, nil, nil, [])
        case .reopened: (reopenedFrom, status, ended, cause) = (status, .undoing, nil, reason)
        case .closed:
            (status, ended, reason) = (reopenedFrom ?? status, time, cause)
            (reopenedFrom, cause, earlierClaims) = (nil, nil, [])
        default: break
        }
    }
}
