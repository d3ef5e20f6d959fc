import ChardAIClients

extension OrderedJSON {
    /// Leaves room for the levels of a session or a result around a message.
    private static let maxDepth = 80

    /// What in it would make a result or a stored conversation unusable; nil if nothing would.
    func unstorablePart(depth: Int = 0) -> String? {
        guard depth <= Self.maxDepth else { return "more than \(Self.maxDepth) levels of lists and maps" }
        switch self {
        case .number(let number): return number.isFinite ? nil : "a number that is not finite"
        case .array(let items): return Self.unstorablePart(of: items, depth: depth + 1)
        case .object(let members):
            if Set(members.map(\.name)) == ["__type__", "__value__"] {
                return "a map with only the keys __type__ and __value__, which Celery reserves"
            }
            return Self.unstorablePart(of: members.map(\.value), depth: depth + 1)
        default: return nil
        }
    }

    private static func unstorablePart(of values: [OrderedJSON], depth: Int) -> String? {
        for value in values {
            if let part = value.unstorablePart(depth: depth) { return part }
        }
        return nil
    }
}
