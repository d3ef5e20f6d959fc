import CeleryProtocol
import OrderedCollections

/// A task that is sent with positional arguments as well as keyword arguments.
protocol PositionalTask {
    func allArguments() throws -> (args: [CeleryValue], kwargs: CeleryMap)
}

extension CeleryTask {
    /// The arguments that a sender passes for this task.
    func messageArguments() throws -> (args: [CeleryValue], kwargs: CeleryMap) {
        // Checking the type first is cheaper than casting the value.
        guard Self.self is any PositionalTask.Type, let task = self as? any PositionalTask else {
            return ([], try Self.keywords(of: self))
        }
        return try task.allArguments()
    }

    /// Encodes the properties of a value as this task's keyword arguments.
    package static func keywords(of value: some Encodable) throws -> CeleryMap {
        guard case .map(let properties) = try CeleryEncoder().encode(value) else {
            throw CeleryError.unencodable("task \(name) does not encode as keyword arguments")
        }
        let style = parameterStyle
        guard style != .unchanged else { return properties }
        return try CeleryMap(properties.map { (style.parameter($0.key), $0.value) }) { _, _ in
            throw CeleryError.unencodable("two properties of task \(name) have the same name in snake case; rename one")
        }
    }

    /// Creates the task from the arguments of a message.
    @inline(__always)
    package static func bind(_ arguments: TaskBody) throws -> Self {
        try ArgumentsDecoder.decode(Self.self, from: arguments, taskName: name, style: parameterStyle)
    }
}
