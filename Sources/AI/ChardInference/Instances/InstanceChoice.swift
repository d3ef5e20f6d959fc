/// Chooses the instance that gets the next call.
enum InstanceChoice {
    struct Candidate {
        var number: Int
        /// Calls that it is working on for this process.
        var outstanding: Int
    }

    /// Beyond this lead in outstanding calls, waiting is assumed to cost more than processing the prompt again.
    private static let mostExtraCalls = 4

    /// Returns the number of the least busy candidate, or nil if there is none.
    ///
    /// - Parameters:
    ///   - turn: Any number that grows with every choice; equally busy ones are taken in turn.
    ///   - preferred: The instance that has the conversation cached. It is used unless it is much busier.
    static func among(_ candidates: [Candidate], turn: Int, preferred: Int? = nil) -> Int? {
        guard let least = candidates.map(\.outstanding).min() else { return nil }
        if candidates.contains(where: { $0.number == preferred && $0.outstanding <= least + mostExtraCalls }) {
            return preferred
        }
        let leastBusy = candidates.filter { $0.outstanding == least }
        return leastBusy[turn % leastBusy.count].number
    }
}
