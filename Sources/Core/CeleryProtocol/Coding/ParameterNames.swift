import OrderedCollections

/// The names of a task's arguments.
package enum ParameterNames {
    /// In the order in which they may be given by position; nil where the type reads all that it is given.
    package static func of<T: Decodable>(_ type: T.Type) -> [String]? {
        let probe = ArgumentBinding(args: [], kwargs: [:], isProbe: true)
        _ = try? ArgumentDecoding(binding: probe).decode(type)
        return probe.style == .list ? nil : probe.parameters.map(\.name)
    }
}
