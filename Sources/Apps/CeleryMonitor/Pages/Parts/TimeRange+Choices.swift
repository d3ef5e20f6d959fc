import ChardHistory
import ChardMonitorModel

extension TimeRange {
    init(_ request: PageRequest) { self = request.value("range").flatMap(TimeRange.init(rawValue:)) ?? .hour }

    /// An entry of the range selector.
    struct Choice: Sendable {
        var text: String
        var words: String
        var query: String
        var isCurrent: Bool
    }

    /// - Parameter fields: The other fields of the query.
    func choices(keeping fields: [(key: String, value: String)] = []) -> [Choice] {
        Self.allCases.map {
            Choice(
                text: $0.rawValue,
                words: $0.words,
                query: Format.query(fields + [("range", $0.rawValue)]),
                isCurrent: $0 == self
            )
        }
    }
}
