import OrderedCollections

/// Finds the names of a task's parameters, by recording which keys its `Decodable` type asks for.
package enum ParameterNames {
    /// Returns the names in positional order, or nil if the type accepts any arguments.
    package static func of<T: Decodable>(_ type: T.Type, style: ParameterStyle = .unchanged) -> [String]? {
        let probe = ArgumentBinding(args: [], kwargs: [:], isProbe: true, naming: style)
        _ = try? ArgumentDecoding(binding: probe).decode(type)
        return probe.style == .list ? nil : probe.parameters.map(\.name)
    }
}
