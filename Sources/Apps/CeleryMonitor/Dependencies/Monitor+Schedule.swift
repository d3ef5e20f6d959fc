import CeleryWorker
import ChardAlerts
import ChardHistory

extension Monitor {
    /// The periodic tasks, and what their arrivals show. Pages, actions and alerts all read it, so that they agree.
    func schedule() async throws -> (listing: BeatListing, evidence: BeatEvidence) {
        try await withEvidence(try await ask(.redis) { try await BeatListing(self.celery) })
    }

    /// Compares a listing with the arrivals of its tasks, and notes in it if another beat is sending them.
    func withEvidence(_ listing: BeatListing) async throws -> (listing: BeatListing, evidence: BeatEvidence) {
        // Paused entries count too, because only another beat would send them.
        let entries = listing.rows.filter(\.entry.isEnabled).prefix(500).map(\.entry)
        let arrivals = try await history.arrivals(of: Set(entries.map(\.task)))
        let evidence = BeatEvidence(entries, arrivals: arrivals, now: now)
        guard !evidence.foreign.isEmpty else { return (listing, evidence) }
        return (listing.assumingCeleryBeat("tasks that Chard's beat did not send arrive on schedule"), evidence)
    }
}
