extension RawJSON {
    /// How numbers with a fraction or an exponent are compared. Integers must always be equal.
    package enum Precision: Sendable {
        case exact
        /// Up to the rounding of a store's JSON parser.
        case nearly
        /// As 32-bit floats that may differ by this share.
        case float(tolerance: Float)

        fileprivate func accepts(_ left: Double, _ right: Double) -> Bool {
            switch self {
            case .exact: return left == right
            case .nearly: return abs(left - right) <= 4 * left.ulp
            case .float(let tolerance):
                let (left, right) = (Float(left), Float(right))
                return left == right || abs(left - right) <= tolerance * max(abs(left), abs(right), 1e-30)
            }
        }
    }

    /// The names that lead to the first difference, or nil if there is none. The order of members does not count.
    ///
    /// - Parameter allowingMore: Whether the copy's objects may have additional members.
    package func difference(in copy: RawJSON, _ precision: Precision = .exact, allowingMore: Bool = false) -> [String]?
    {
        switch (self, copy) {
        case (.object(let members), .object(let others)):
            var rest = Dictionary(others.map { ($0.name, $0.value) }) { _, last in last }
            for member in members {
                guard let other = rest.removeValue(forKey: member.name) else { return [member.name.text] }
                if let path = member.value.difference(in: other, precision, allowingMore: allowingMore) {
                    return [member.name.text] + path
                }
            }
            return allowingMore ? nil : rest.keys.map(\.text).min().map { [$0] }
        case (.array(let elements), .array(let others)):
            guard elements.count == others.count else { return [] }
            for (element, other) in zip(elements, others) {
                if let path = element.difference(in: other, precision, allowingMore: allowingMore) { return path }
            }
            return nil
        default:
            if self == copy { return nil }
            guard let left = double, let right = copy.double else { return [] }
            return precision.accepts(left, right) ? nil : []
        }
    }
}
