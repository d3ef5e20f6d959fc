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
            input = event.value?.mapValue ?? [:]
            inputArtifact = event.artifact
            started = time
            status = event.status ?? .running
            deadline = event.until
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
            cause = reason
            errorType = event.type
            deadline = nil
            ending = nil
            reopenedFrom = nil
        case .stuck:
            status = .stuck
            reason = event.text
            deadline = nil
            if outcome == nil, ending == nil, reopenedFrom == nil { errorType = event.type }
        case .corrected: (input, inputArtifact) = (event.value?.mapValue ?? [:], event.artifact)
        case .claimed:
            if isClaimed, !status.isOver, let call = parent?.call, call != event.call { earlierClaims.append(call) }
            parent?.call = event.call ?? 0
            isClaimed = true
        case .resumed where reopenedFrom != nil: (status, reason) = (.undoing, cause)
        case .resumed where ending != nil: (status, reason) = (.running, cause)
        case .resumed:
            status = event.status ?? .running
            outcome = nil
            ended = nil
            reason = nil
            output = .null
            outputArtifact = nil
            cause = nil
            errorType = nil
            deadline = event.until
        case .finishing:
            (status, ending, outcome, deadline) = (.running, event.status, nil, nil)
            reason = event.text
            cause = event.text
        case .finished:
            status = event.status ?? .completed
            ended = time
            output = event.value ?? .null
            outcome = nil
            reason = event.text ?? reason
            outputArtifact = event.artifact
            ending = nil
            deadline = nil
            cause = nil
            earlierClaims = []
        case .reopened: (reopenedFrom, status, ended, cause) = (status, .undoing, nil, reason)
        case .closed:
            (status, ended, reason) = (reopenedFrom ?? status, time, cause)
            reopenedFrom = nil
            cause = nil
            earlierClaims = []
        default: break
        }
    }
}
