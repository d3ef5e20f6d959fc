import CeleryWorker

/// Translated settings without those that Chard rejects, so that a generated file always loads.
struct AcceptedSettings {
    private(set) var text: String
    private(set) var notes: [String] = []

    /// - Throws: The problems that no setting can be blamed for.
    init(_ given: CeleryMap) throws(ConfigurationError) {
        var settings = given
        while true {
            text = SettingsWriter.text(settings)
            do {
                _ = try WorkerConfiguration.parse(text)
                return
            } catch {
                // One at a time, because a problem may cause others.
                let found = error.problems.lazy.map { ($0, Self.path(of: $0.key, in: settings)) }
                guard let (problem, full) = found.first(where: { !$0.1.isEmpty }) else { throw error }
                // A periodic task without one of its settings would mean something else.
                let path = full.starts(with: ["beat", "entries"]) ? Array(full.prefix(3)) : full
                Self.remove(path[...], from: &settings)
                notes.append("\(path.joined(separator: ".")) is left out: \(problem.message)")
            }
        }
    }

    /// The keys that lead to a setting, as far as it exists. Names of queues and tasks can contain dots.
    private static func path(of key: String, in map: CeleryMap) -> [String] {
        guard let name = map.keys.filter({ key == $0 || key.hasPrefix("\($0).") }).max(by: { $0.count < $1.count })
        else { return [] }
        return [name] + path(of: String(key.dropFirst(name.count + 1)), in: map[name]?.mapValue ?? [:])
    }

    private static func remove(_ path: ArraySlice<String>, from map: inout CeleryMap) {
        guard let name = path.first else { return }
        guard path.count > 1, var inner = map[name]?.mapValue else {
            map[name] = nil
            return
        }
        remove(path.dropFirst(), from: &inner)
        map[name] = .map(inner)
    }
}
