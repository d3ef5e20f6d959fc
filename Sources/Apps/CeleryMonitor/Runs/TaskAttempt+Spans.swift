import ChardHistory

extension TaskAttempt {
    /// The bars of the attempt: its wait, if it had one, and its run, if it has begun.
    func spans(now: Double) -> [RunSpan] {
        var waiting = RunSpan(.waiting, queued, started ?? ended ?? now)
        waiting.omitsBroker = omitsBroker
        let kind: RunSpan.Kind =
            switch outcome {
            case nil: .running
            case .succeeded: .succeeded
            case .failed: .failed
            case .retried: .retried
            case .revoked, .rejected, .lost: .stopped
            }

        var spans = waiting.to > waiting.from ? [waiting] : []
        if let start = started ?? ended { spans.append(RunSpan(kind, start, ended ?? now)) }
        return spans
    }

    /// The badge of the attempt, or nil while it has not ended.
    var state: RunState? {
        guard let outcome else { return nil }
        return switch outcome {
        case .succeeded: RunState(outcome.rawValue, "success", .finished)
        case .failed: RunState(outcome.rawValue, "failure", .failed)
        case .retried: RunState(outcome.rawValue, "retry", .finished)
        case .revoked, .rejected, .lost: RunState(outcome.rawValue, "revoked", .finished)
        }
    }
}
