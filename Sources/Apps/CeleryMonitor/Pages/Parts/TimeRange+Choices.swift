import ChardHistory
import ChardMonitorModel

extension TimeRange {
    /// Reads the query parameter `range`, whose default is an hour.
    init(_ request: PageRequest) { self = request.value("range").flatMap(TimeRange.init(rawValue:)) ?? .hour }

    /// An entry of the range selector.
    struct Choice: Sendable {
        var text: String
        var words: String
        var query: String
        var isCurrent: Bool
    }

    /// The entries of the range selector, with this range as the current one.
    ///
    /// - Parameter fields: The other fields of the query, which each link keeps.
    func choices(keeping fields: [(key: String, value: String)] = []) -> [Choice] {
        Self.allCases.map { range in
            Choice(
                text: range.rawValue,
                words: range.words,
                query: Format.query(fields + [("range", range.rawValue)]),
                isCurrent: range == self
            )
        }
    }
}
