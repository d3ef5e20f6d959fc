import CeleryProtocol
import ChardHTTP
import OrderedCollections

/// The objects of model servers' APIs, where `null` means absent. The order of a schema's keys affects the answer.
extension CeleryValue {
    /// A map without the members that are nil or `null`, followed by `others` unchanged.
    package static func compacting(_ members: KeyValuePairs<String, CeleryValue?>, others: CeleryMap = [:]) -> Self {
        var map = CeleryMap()
        for (name, value) in members {
            if let value, !value.isNull { map[name] = value }
        }
        return .map(map.merging(others) { $1 })
    }

    /// The keys of each object are sorted.
    package init(sorting value: JSONValue) {
        switch value {
        case .null: self = .null
        case .bool(let flag): self = .bool(flag)
        case .integer(let number): self = .int(number)
        case .number(let number): self = .double(number)
        case .string(let text): self = .string(text)
        case .array(let items): self = .array(items.map(Self.init(sorting:)))
        case .object(let members):
            var map = CeleryMap(uniqueKeysWithValues: members.mapValues(Self.init(sorting:)))
            map.sort()
            self = .map(map)
        }
    }

    /// A member that is `null` reads as nil. Assigning a value moves the member to the end, and nil removes it.
    package subscript(member name: String) -> CeleryValue? {
        get { self[name]?.isNull == false ? self[name] : Optional.none }
        set {
            guard var map = mapValue else { return }
            map.removeValue(forKey: name)
            map[name] = newValue
            self = .map(map)
        }
    }
}
