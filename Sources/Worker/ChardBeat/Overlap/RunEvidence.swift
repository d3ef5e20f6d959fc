/// What one search for a run has found. No single source is complete, so `CurrentRun.update` weighs them.
struct RunEvidence: Sendable {
    var hasEnded = false
    /// Where it was found, and on which worker.
    var place: CurrentRun.State?
    var worker: String?
    /// It has expired or was revoked, so a message that still waits does not count.
    var cannotStart = false
    /// Its queue has ready messages, and no marker has shown that the run is not among them.
    var mayBeQueued = false
    var hasConsumers = false
    /// The workers that replied.
    var repliers: Set<String> = []
    /// A consumer of its queue did not reply, or it may wait in one of Celery's delay queues.
    var isIncomplete = false
}

/// The decision whether a run still exists. It is pure.
extension CurrentRun {
    /// A worker that shuts down gracefully stops replying, but finishes its tasks.
    static let silenceGrace = 60.0
    /// How long a run counts that can be neither found nor ruled out.
    static let longestDoubt = 86_400.0
    /// The time in a backlog after which the first marker is sent.
    static let markerDelay = 10.0

    /// - Parameter timeLimit: The entry's hard time limit, for which a silent worker may go on running it.
    /// - Returns: Whether to queue a marker behind the run now.
    mutating func update(with evidence: RunEvidence, timeLimit: Double?, now: Double) -> Bool {
        checked = now
        let unseen = now - (seen ?? sent)
        if evidence.hasEnded {
            state = .ended
        } else if let place = evidence.place ?? (now < eta ?? 0 && !evidence.cannotStart ? .delayed : nil) {
            state = place
            worker = evidence.worker
            seen = now
            misses = 0
            marker = nil
            markerSent = nil
        } else if let worker, !evidence.repliers.contains(worker), unseen < max(Self.silenceGrace, timeLimit ?? 0) {
            state = .unconfirmed
        } else if evidence.mayBeQueued, !evidence.cannotStart {
            state = .queued
            // A marker can be purged too, so it is repeated, at doubling intervals.
            let wait = markerSent.map { 2 * ($0 - (seen ?? sent)) } ?? Self.markerDelay
            guard evidence.hasConsumers, unseen >= wait else { return false }
            markerSent = now
            return true
        } else if evidence.isIncomplete, unseen < Self.longestDoubt {
            state = .unconfirmed
        } else {
            // One search can miss a message that is on its way from one place to the next.
            misses += 1
            marker = nil
            markerSent = nil
            state = misses >= 2 ? .ended : .missing
        }
        return false
    }
}
