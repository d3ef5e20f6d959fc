import CeleryWorker

/// An app's translated settings without those that Chard rejects, so that a generated `queues.yaml` always loads.
struct AcceptedSettings {
    /// The contents of the file.
    private(set) var text: String
    /// An explanation for each setting that was left out.
    private(set) var notes: [String] = []

    /// - Throws: The problems that remain, if none of them belongs to a setting that could be left out.
    init(_ given: CeleryMap) throws(ConfigurationError) {
        var settings = given
        while true {
            text = SettingsWriter.text(settings)
            do {
                _ = try WorkerConfiguration.parse(text)
                return
            } catch {
                // Settings are removed one at a time, because one problem may cause others.
                guard let (path, message) = Self.firstRejectedSetting(of: error, in: settings) else { throw error }
                Self.remove(path[...], from: &settings)
                notes.append("\(path.joined(separator: ".")) is left out: \(message)")
            }
        }
    }

    /// Returns the path of what must be removed for the first problem that concerns one of the settings.
    private static func firstRejectedSetting(
        of error: ConfigurationError,
        in settings: CeleryMap
    ) -> (path: [String], message: String)? {
        for problem in error.problems {
            let settingPath = path(of: problem.key, in: settings)
            guard !settingPath.isEmpty else { continue }

            // A periodic task without one of its settings would mean something else, so the whole entry is removed.
            let isInPeriodicTask = settingPath.starts(with: ["beat", "entries"])
            return (isInPeriodicTask ? Array(settingPath.prefix(3)) : settingPath, problem.message)
        }
        return nil
    }

    /// Splits a dotted key into the names that lead to a setting, as far as it exists. Names of queues and tasks can
    /// contain dots, so the longest matching name is used.
    private static func path(of key: String, in map: CeleryMap) -> [String] {
        let candidates = map.keys.filter { key == $0 || key.hasPrefix("\($0).") }
        guard let name = candidates.max(by: { $0.count < $1.count }) else { return [] }
        let restOfKey = String(key.dropFirst(name.count + 1))
        return [name] + path(of: restOfKey, in: map[name]?.mapValue ?? [:])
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
