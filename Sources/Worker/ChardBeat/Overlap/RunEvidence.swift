/// What one search for a run has found. No single source is complete, so `CurrentRun.update` weighs them.
struct RunEvidence: Sendable {
    var hasEnded = false
    /// Where the run was found, and on which worker.
    var location: CurrentRun.State?
    var worker: String?
    /// Whether the run has expired or was revoked, so that a message that still waits does not count.
    var cannotStart = false
    /// Whether the run's queue has ready messages, and no marker has shown that the run is not among them.
    var mayBeQueued = false
    /// Whether the run's queue has consumers.
    var hasConsumers = false
    /// The workers that replied.
    var repliers: Set<String> = []
    /// Whether a consumer of the run's queue did not reply, or the run may wait in one of Celery's delay queues.
    var isIncomplete = false
}

/// Decides from the evidence whether a run still exists, without any I/O. Durations are in seconds.
extension CurrentRun {
    /// How long a run counts while its worker is silent. A worker that shuts down gracefully stops replying, but
    /// finishes its tasks.
    static let silenceGrace = 60.0
    /// How long a run counts that can be neither found nor ruled out.
    static let unconfirmedTimeout = 86_400.0
    /// The time in a backlog after which the first marker is sent.
    static let markerDelay = 10.0
    /// How many searches must miss a run, because one can miss a message that is moving between a queue and a worker.
    static let missesUntilEnded = 2

    /// Updates the run with the result of a search.
    ///
    /// - Parameter timeLimit: The entry's hard time limit, for which a silent worker may go on running the task.
    /// - Returns: Whether to queue a marker behind the run now.
    mutating func update(with evidence: RunEvidence, timeLimit: Double?, now: Double) -> Bool {
        checked = now
        let timeUnseen = now - (seen ?? sent)
        let isBeforeETA = now < (eta ?? 0) && !evidence.cannotStart

        if evidence.hasEnded {
            state = .ended
        } else if let location = evidence.location ?? (isBeforeETA ? .delayed : nil) {
            state = location
            worker = evidence.worker
            seen = now
            misses = 0
            marker = nil
            markerSent = nil
        } else if let worker, !evidence.repliers.contains(worker), timeUnseen < max(Self.silenceGrace, timeLimit ?? 0) {
            state = .unconfirmed
        } else if evidence.mayBeQueued, !evidence.cannotStart {
            state = .queued
            // A marker can be purged too, so it is repeated, at doubling intervals.
            let delay = markerSent.map { 2 * ($0 - (seen ?? sent)) } ?? Self.markerDelay
            guard evidence.hasConsumers, timeUnseen >= delay else { return false }
            markerSent = now
            return true
        } else if evidence.isIncomplete, timeUnseen < Self.unconfirmedTimeout {
            state = .unconfirmed
        } else {
            misses += 1
            marker = nil
            markerSent = nil
            state = misses >= Self.missesUntilEnded ? .ended : .missing
        }
        return false
    }
}
