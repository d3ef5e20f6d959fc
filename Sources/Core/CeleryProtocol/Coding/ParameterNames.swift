import OrderedCollections

/// The names of a task's arguments.
package enum ParameterNames {
    /// In positional order; nil if the type accepts any arguments.
    package static func of<T: Decodable>(_ type: T.Type, style: ParameterStyle = .unchanged) -> [String]? {
        let probe = ArgumentBinding(args: [], kwargs: [:], isProbe: true, naming: style)
        _ = try? ArgumentDecoding(binding: probe).decode(type)
        return probe.style == .list ? nil : probe.parameters.map(\.name)
    }
}
