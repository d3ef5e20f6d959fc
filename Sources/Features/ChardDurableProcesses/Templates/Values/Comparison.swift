import CeleryProtocol
import OrderedCollections

/// A comparison operator.
package enum Comparison: String, Sendable, Hashable {
    case equal = "=="
    case unequal = "!="
    case atMost = "<="
    case atLeast = ">="
    case less = "<"
    case greater = ">"
    case isIn = "in"
    case isNotIn = "not in"

    func holds(_ left: CeleryValue, _ right: CeleryValue) throws(TemplateError) -> Bool {
        switch self {
        case .equal: left.equals(right)
        case .unequal: !left.equals(right)
        case .less: try left.order(right) == .ascending
        case .greater: try left.order(right) == .descending
        case .atMost: [.ascending, .same].contains(try left.order(right))
        case .atLeast: [.descending, .same].contains(try left.order(right))
        case .isIn: try right.contains(left)
        case .isNotIn: try !right.contains(left)
        }
    }
}

/// How two values compare.
enum ValueOrder {
    case ascending, same, descending
    /// One of the values is NaN.
    case unordered

    init<Value: Comparable>(_ left: Value, _ right: Value) {
        if left < right {
            self = .ascending
        } else if left > right {
            self = .descending
        } else if left == right {
            self = .same
        } else {
            self = .unordered
        }
    }
}

extension CeleryValue {
    /// How this value compares with another.
    ///
    /// - Throws: If values of their types cannot be ordered.
    func order(_ other: CeleryValue) throws(TemplateError) -> ValueOrder {
        if let order = orderIfComparable(other) { return order }

        let isNumberAndString =
            (approximation != nil && other.text != nil) || (text != nil && other.approximation != nil)
        let hint =
            if isNull || other.isNull {
                "; replace null with '| default(…)'"
            } else if isNumberAndString {
                "; convert the string with '| decimal' or '| int'"
            } else {
                ""
            }
        throw TemplateError("cannot compare \(pythonTypeName) with \(other.pythonTypeName)\(hint)")
    }

    /// The operator `==`. Values that can be ordered are equal across types, so 1 equals 1.0.
    fileprivate func equals(_ other: CeleryValue) -> Bool {
        switch (self, other) {
        case (.array(let left), .array(let right)):
            left.count == right.count && zip(left, right).allSatisfy { $0.equals($1) }
        case (.map(let left), .map(let right)):
            left.count == right.count && left.allSatisfy { key, value in right[key].map(value.equals) ?? false }
        default: orderIfComparable(other).map { $0 == .same } ?? (self == other)
        }
    }

    /// The operator `in`, which finds an item of a list, a key of a map, or a substring.
    fileprivate func contains(_ part: CeleryValue) throws(TemplateError) -> Bool {
        switch self {
        case .null: return false
        case .array(let items): return items.contains { $0.equals(part) }
        case .map(let map):
            if part.isNull { return false }
            if let key = part.text ?? part.intValue.map(String.init) { return map[key] != nil }
        default:
            if let text, let part = part.text { return part.isEmpty || text.contains(part) }
        }
        throw TemplateError("'in' cannot search for \(part.pythonTypeName) in \(pythonTypeName)")
    }

    private func orderIfComparable(_ other: CeleryValue) -> ValueOrder? {
        func order<Key: Comparable>(by key: (CeleryValue) -> Key?) -> ValueOrder? {
            guard let left = key(self), let right = key(other) else { return nil }
            return ValueOrder(left, right)
        }

        switch (self, other) {
        case (.int(let left), .int(let right)): return ValueOrder(left, right)
        case (.double(let left), .double(let right)): return ValueOrder(left, right)
        case (.string(let left), .string(let right)):
            // Strings are compared by code points, as in Python. Swift takes a composed and a decomposed letter for
            // equal.
            if left.utf8.elementsEqual(right.utf8) { return .same }
            return left.utf8.lexicographicallyPrecedes(right.utf8) ? .ascending : .descending
        case (.datetime, _), (.date, _), (_, .datetime), (_, .date): return order(by: \.instant)
        case (.time, _), (_, .time): return order(by: \.timeOfDay)
        case (.uuid, _), (_, .uuid): return order(by: \.uuidDigits)
        default:
            // Compared with NaN or an infinity, the size of a finite number does not matter.
            return order(by: ExactNumber.init) ?? order { ExactNumber($0) == nil ? $0.approximation : 0 }
        }
    }

    /// A time without a date, on a fixed day so that it can be compared.
    private var timeOfDay: Timestamp? {
        text.flatMap { Timestamp(iso: "1970-01-01T" + $0) }
    }

    /// A UUID or a string in lowercase and without hyphens.
    private var uuidDigits: String? {
        text?.lowercased().filter { $0 != "-" }
    }

    /// The point in time that a date or a string means. A date is midnight, and a time without a zone is UTC.
    var instant: Timestamp? {
        switch self {
        case .datetime(let iso), .date(let iso), .string(let iso): Timestamp(iso: iso)
        default: nil
        }
    }
}
