import ChardAIClients

/// A comparison with a number of 2^53 or more.
///
/// Qdrant's ranges compare doubles, and up to 1,025 large integers round to the same double. So the range leaves those
/// integers out, and a list names the ones that pass.
struct QdrantLargeNumber {
    /// From this magnitude on, several integers round to the same double.
    private static let threshold = 0x1p53
    /// The greatest distance between a 64-bit integer and the double that it rounds to.
    private static let maxRoundingError = 512

    private let comparison: VectorComparison
    private let bound: VectorValue
    /// The double that is nearest to the bound.
    private let rounded: Double

    /// Returns nil if a plain range is exact for the bound. `comparison` must not be `notEqual`.
    init?(_ comparison: VectorComparison, _ bound: VectorValue) {
        switch bound {
        case .int(let number): rounded = Double(number)
        case .double(let number): rounded = number
        case .string, .bool: return nil
        }
        guard rounded.magnitude >= Self.threshold else { return nil }
        self.comparison = comparison
        self.bound = bound
    }

    /// The exact condition for a payload field. In strict mode, it needs an integer index.
    func condition(on path: String) -> RawJSON {
        func among(_ numbers: [Int]) -> RawJSON {
            ["key": RawJSON(path), "match": ["any": .array(numbers.map { RawJSON($0) })]]
        }
        let ambiguous = integersRoundingToBound
        let passing = ambiguous.filter { comparison.holds(.int($0), bound) }
        var alternatives = passing.isEmpty ? [] : [among(passing)]
        if let range {
            let within: RawJSON = ["key": RawJSON(path), "range": range]
            alternatives.append(["must": .array([within]), "must_not": .array([among(ambiguous)])])
        }
        return ["should": .array(alternatives)]
    }

    /// A condition that needs no integer index. It also passes every number that rounds to the bound.
    func widerCondition(on path: String) -> RawJSON {
        let range: RawJSON =
            switch comparison {
            case .less, .atMost: ["lte": edge]
            case .greater, .atLeast: ["gte": edge]
            case .equal, .notEqual: ["gte": edge, "lte": edge]
            }
        return ["key": RawJSON(path), "range": range]
    }

    /// The rounded bound as JSON.
    private var edge: RawJSON { Int(exactly: rounded).map { RawJSON($0) } ?? .number(rounded.description) }

    /// The range of the doubles that pass, or nil if none does.
    private var range: RawJSON? {
        let includesEdge = comparison.holds(.double(rounded), bound)
        switch comparison {
        case .less, .atMost: return [includesEdge ? "lte" : "lt": edge]
        case .greater, .atLeast: return [includesEdge ? "gte" : "gt": edge]
        case .equal, .notEqual: return includesEdge ? ["gte": edge, "lte": edge] : nil
        }
    }

    /// The integers that round to the bound. An integer index limits larger bounds to 64 bits, so this does too.
    private var integersRoundingToBound: [Int] {
        let middle = Int(exactly: rounded) ?? (rounded < 0 ? .min : .max)
        return (-Self.maxRoundingError...Self.maxRoundingError).compactMap { step in
            let (number, overflow) = middle.addingReportingOverflow(step)
            return !overflow && Double(number) == Double(middle) ? number : nil
        }
    }
}
