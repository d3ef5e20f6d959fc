import ChardAIClients

/// How a stored value must relate to the value in a filter. The raw values are Chroma's operators.
enum VectorComparison: String, Sendable, CaseIterable {
    case equal = "$eq"
    case notEqual = "$ne"
    case less = "$lt"
    case atMost = "$lte"
    case greater = "$gt"
    case atLeast = "$gte"

    /// Whether a stored value relates to the bound in this way. Numbers are compared exactly, even an integer with a
    /// double. Strings are compared by their bytes.
    func holds(_ value: VectorValue?, _ bound: VectorValue) -> Bool {
        switch (value, bound) {
        case (.int(let left), .int(let right)): return holds(order: Self.order(left, right))
        case (.double(let left), .double(let right)): return holds(order: Self.order(left, right))
        case (.int(let left), .double(let right)): return holds(order: Self.order(int: left, double: right))
        case (.double(let left), .int(let right)): return holds(order: -Self.order(int: right, double: left))
        case (.string(let left), .string(let right)) where left.utf8.elementsEqual(right.utf8): return self == .equal
        case (.bool(let left), .bool(let right)) where left == right: return self == .equal
        default: return self == .notEqual
        }
    }

    /// Whether an ordering satisfies the comparison. `order` is negative if the stored value is the smaller one, and 0
    /// if both are equal.
    func holds(order: Int) -> Bool {
        switch self {
        case .equal: order == 0
        case .notEqual: order != 0
        case .less: order < 0
        case .atMost: order <= 0
        case .greater: order > 0
        case .atLeast: order >= 0
        }
    }

    /// The filter that applies this comparison to a metadata key.
    func filter(_ key: String, _ bound: VectorValue) -> VectorFilter {
        switch self {
        case .equal: .equal(key, bound)
        case .notEqual: .notEqual(key, bound)
        case .less: .less(key, bound)
        case .atMost: .atMost(key, bound)
        case .greater: .greater(key, bound)
        case .atLeast: .atLeast(key, bound)
        }
    }

    private static func order<Number: Comparable>(_ left: Number, _ right: Number) -> Int {
        if left < right { return -1 }
        if left > right { return 1 }
        return 0
    }

    /// Orders an integer and a double exactly, although converting the integer may round it.
    private static func order(int: Int, double: Double) -> Int {
        guard Double(int) == double else { return order(Double(int), double) }
        // The only such double that does not fit into an `Int` is 2^63, which is above all integers.
        guard let converted = Int(exactly: double) else { return -1 }
        return order(int, converted)
    }
}
