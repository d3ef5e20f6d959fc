import ChardIO

/// Picks the message or call with the best standing. Of equal ones, the first that was considered wins.
struct FairChoice {
    enum Place {
        case message(Int)
        case fairCall(Int)
        /// The first call of a line without fairness.
        case call
    }

    /// Of each kind. It bounds the cost of a start.
    static let mostCandidates = 1024

    private(set) var place = Place.message(0)
    private(set) var share: Share?
    private var best: FairShares.Standing?
    private let ignoresRanks: Bool
    private let now: MonotonicTime

    init(ignoresRanks: Bool, at now: MonotonicTime) {
        (self.ignoresRanks, self.now) = (ignoresRanks, now)
    }

    mutating func consider(_ share: Share, at place: Place, in shares: FairShares) {
        let standing = shares.standing(of: share, ignoringRank: ignoresRanks, at: now)
        if best.map({ standing < $0 }) ?? true { (best, self.share, self.place) = (standing, share, place) }
    }
}
