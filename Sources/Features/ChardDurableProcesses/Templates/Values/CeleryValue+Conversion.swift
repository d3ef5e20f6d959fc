import CeleryProtocol
import OrderedCollections

/// How expressions convert values to Booleans, strings and floats.
extension CeleryValue {
    /// The truth of the value, as Python's `bool(value)` gives it.
    var isTrue: Bool {
        switch self {
        case .null: false
        case .bool(let value): value
        case .int(let value): value != 0
        case .double(let value): value != 0
        case .decimal, .bigInt: ExactNumber(self)?.isZero != true
        case .string(let text): !text.isEmpty
        case .array(let items): !items.isEmpty
        case .map(let map): !map.isEmpty
        case .bytes(let bytes): !bytes.isEmpty
        case .datetime, .date, .time, .uuid: true
        }
    }

    /// The text of any value that an input of type `string` accepts, or nil for other values.
    var text: String? {
        switch self {
        case .string(let text), .datetime(let text), .date(let text), .time(let text): text
        case .uuid: PythonRepr.str(self)
        default: nil
        }
    }

    /// How the value appears inside a longer string: nothing for null, and JSON for numbers, booleans, lists and maps.
    var interpolated: String {
        switch self {
        case .null: ""
        case .decimal(let digits): digits
        default: text ?? String(decoding: JSONWriter.bytes(self), as: UTF8.self)
        }
    }

    var isDecimal: Bool { if case .decimal = self { true } else { false } }

    /// The nearest float of any number, or nil for other values.
    var approximation: Double? {
        guard case .decimal(let digits) = self else { return doubleValue }
        return Double(digits) ?? .nan
    }
}
