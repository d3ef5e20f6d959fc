import ChardHistory
import ChardMonitorModel

/// Search by argument, for the Tasks page, its bulk actions, its export and the API.
extension Monitor {
    /// By task name, the parameters that can be passed by position. `*args` alone counts as unknown.
    var signatures: [String: [String]] {
        let named = catalog.descriptions.filter { !$0.parameters.isEmpty || !$0.isVariadic }
        return Dictionary(named.map { ($0.name, $0.parameters) }) { _, last in last }
    }

    /// Turns a search into a filter for the history. `now` is in seconds since 1970.
    func filter(of search: TaskSearch, now: Double) throws(PageError) -> TaskFilter {
        try search.filter(now: now, redaction: redaction, signatures: signatures)
    }

    /// What a search by argument may have missed, one sentence for each reason.
    func warnings(about filter: TaskFilter) async throws -> [String] {
        guard let gaps = try await history.argumentGaps(of: filter) else { return [] }
        var warnings: [String] = []
        if !gaps.unknownNames.isEmpty {
            let shown = gaps.unknownNames.prefix(ArgumentGaps.maxNames - 1).map { Format.short($0, 100) }
            let names = shown.joined(separator: ", ") + (shown.count < gaps.unknownNames.count ? " and others" : "")
            warnings.append(
                "Only keyword arguments were searched for \(names), because no Chard worker has reported the names "
                    + "of the positional ones. To find a positional value, search for the value alone."
            )
        }
        if let time = gaps.unindexedUntil {
            warnings.append(
                "Tasks up to \(Format.time(time).full) were not searched. They are from an earlier release, and the "
                    + "monitor is still indexing their arguments."
            )
        }
        return warnings
    }
}
