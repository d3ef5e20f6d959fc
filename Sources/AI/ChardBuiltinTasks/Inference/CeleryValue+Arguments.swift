import CeleryWorker
import ChardAIClients
import ChardInference

extension OrderedJSON {
    /// Dates, decimals and UUIDs become strings.
    ///
    /// - Parameter name: The argument's name, for the error.
    /// - Throws: `InferenceError.invalid` for bytes.
    init(_ value: CeleryValue, name: String) throws {
        switch value {
        case .null: self = .null
        case .bool(let flag): self = .bool(flag)
        case .int(let number): self = .integer(number)
        case .double, .bigInt: self = .number(value.doubleValue ?? .nan)
        case .string(let text), .datetime(let text), .date(let text), .time(let text), .decimal(let text),
            .uuid(let text):
            self = .string(text)
        case .bytes: throw InferenceError.invalid("\(name) must not contain bytes; pass a string instead")
        case .array(let items): self = .array(try items.map { try Self($0, name: name) })
        case .map(let map): self = .object(try map.map { Member($0.key, try Self($0.value, name: name)) })
        }
    }

    var celeryValue: CeleryValue {
        switch self {
        case .null: .null
        case .bool(let flag): .bool(flag)
        case .integer(let number): .int(number)
        case .number(let number): .double(number)
        case .string(let text): .string(text)
        case .array(let items): .array(items.map(\.celeryValue))
        case .object(let members): .map(CeleryMap(members.map { ($0.name, $0.value.celeryValue) }) { $1 })
        }
    }
}
