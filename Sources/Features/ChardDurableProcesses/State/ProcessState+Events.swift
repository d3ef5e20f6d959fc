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
            start(event, at: time)
        case .admitted:
            status = .running
            deadline = event.until
        case .signalled:
            signals[event.text ?? "", default: []].append(event.value ?? .null)
        case .received:
            let name = event.text ?? ""
            signals[name]?.removeFirst()
            if signals[name]?.isEmpty == true { signals[name] = nil }
        case .undoing:
            beginUndoing(event)
        case .stuck:
            status = .stuck
            reason = event.text
            deadline = nil
            if !isBeingCompensated, !isInFinally, !isReopened { errorType = event.type }
        case .corrected:
            input = event.value?.mapValue ?? [:]
            inputArtifact = event.artifact
        case .claimed:
            if isClaimed, !status.isOver, let call = parent?.call, call != event.call { earlierClaims.append(call) }
            parent?.call = event.call ?? 0
            isClaimed = true
        case .resumed:
            resume(event)
        case .finishing:
            status = .running
            ending = event.status
            outcome = nil
            deadline = nil
            reason = event.text
            cause = event.text
        case .finished:
            finish(event, at: time)
        case .reopened:
            reopenedFrom = status
            status = .undoing
            ended = nil
            cause = reason
        case .closed:
            close(at: time)
        default:
            break
        }
    }

    private mutating func start(_ event: ProcessEvent, at time: Int) {
        input = event.value?.mapValue ?? [:]
        inputArtifact = event.artifact
        started = time
        status = event.status ?? .running
        deadline = event.until
        calls = max(calls, event.former ?? 0)
        if let text = event.text, let call = event.call {
            parent = Parent(process: text, call: call, depth: event.depth ?? 1)
        }
    }

    private mutating func beginUndoing(_ event: ProcessEvent) {
        status = .undoing
        outcome = event.status ?? .failed
        reason = event.text ?? reason
        cause = reason
        errorType = event.type
        deadline = nil
        ending = nil
        reopenedFrom = nil
    }

    /// Continues with a late success or with `finally` if the process was stuck there, and otherwise with its steps.
    private mutating func resume(_ event: ProcessEvent) {
        if isReopened {
            status = .undoing
            reason = cause
        } else if isInFinally {
            status = .running
            reason = cause
        } else {
            status = event.status ?? .running
            outcome = nil
            ended = nil
            reason = nil
            output = .null
            outputArtifact = nil
            cause = nil
            errorType = nil
            deadline = event.until
        }
    }

    private mutating func finish(_ event: ProcessEvent, at time: Int) {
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
    }

    /// Restores the final status of a process that was reopened.
    private mutating func close(at time: Int) {
        status = reopenedFrom ?? status
        ended = time
        reason = cause
        reopenedFrom = nil
        cause = nil
        earlierClaims = []
    }
}
