extension RawJSON {
    /// How numbers with a fraction or an exponent are compared. Integers must always be equal.
    package enum Precision: Sendable {
        case exact
        /// The numbers may differ by the rounding error of a store's JSON parser.
        case nearly
        /// The numbers are compared as 32-bit floats, and may differ by this fraction of the larger one.
        case float(tolerance: Float)

        fileprivate func accepts(_ left: Double, _ right: Double) -> Bool {
            switch self {
            case .exact: return left == right
            case .nearly: return abs(left - right) <= 4 * left.ulp
            case .float(let tolerance):
                let left = Float(left)
                let right = Float(right)
                return left == right || abs(left - right) <= tolerance * max(abs(left), abs(right), 1e-30)
            }
        }
    }

    /// Compares this value with its copy in another store. The order of an object's members does not matter.
    ///
    /// - Parameter allowingMore: Whether the copy's objects may have additional members.
    /// - Returns: The member names that lead to the first difference, or nil if the values are equal.
    package func difference(
        in copy: RawJSON,
        _ precision: Precision = .exact,
        allowingMore: Bool = false
    ) -> [String]? {
        switch (self, copy) {
        case (.object(let members), .object(let others)):
            var unmatched = Dictionary(others.map { ($0.name, $0.value) }) { _, last in last }
            for member in members {
                guard let other = unmatched.removeValue(forKey: member.name) else { return [member.name.text] }
                if let path = member.value.difference(in: other, precision, allowingMore: allowingMore) {
                    return [member.name.text] + path
                }
            }
            guard !allowingMore, let additional = unmatched.keys.map(\.text).min() else { return nil }
            return [additional]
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
