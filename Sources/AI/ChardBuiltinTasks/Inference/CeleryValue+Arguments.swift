import CeleryWorker
import ChardInference

extension CeleryValue {
    /// Converts the value to JSON's types, so that a model server can read it. Dates, decimals and UUIDs become
    /// strings, and big integers become floats.
    ///
    /// - Parameter name: The argument's name, for the error.
    /// - Throws: `InferenceError.invalid` for bytes.
    package func forModel(name: String) throws -> CeleryValue {
        switch self {
        case .null, .bool, .int, .double, .string: self
        case .bigInt: .double(doubleValue ?? .nan)
        case .datetime(let text), .date(let text), .time(let text), .decimal(let text), .uuid(let text): .string(text)
        case .bytes: throw InferenceError.invalid("\(name) must not contain bytes; pass a string instead")
        case .array(let items): .array(try items.map { try $0.forModel(name: name) })
        case .map(let map): .map(try map.mapValues { try $0.forModel(name: name) })
        }
    }
}
