import CeleryProtocol
import Foundation

/// A periodic task that was set at run time, as Redis stores it.
struct LiveEntry: Sendable, Hashable {
    /// When the entry was created, or nil if it overrides an entry of queues.yaml.
    var since: Timestamp?
    /// The definition in YAML.
    var definition: String

    /// The stored form: microseconds since 1970, or `-`, and the definition.
    var text: String {
        let created = since.map { "\($0.microsecondsSince1970)" } ?? "-"
        return "\(created) \(definition)"
    }

    init(since: Timestamp?, definition: String) {
        self.since = since
        self.definition = definition
    }

    /// Creates an entry from a definition as it appears under `beat.entries`.
    init(since: Timestamp?, _ map: CeleryMap) {
        let text = String(decoding: YAMLEncoder.encode(.map(map)), as: UTF8.self)
        self.init(since: since, definition: String(text.dropLast()))
    }

    init?(text: String) {
        let parts = text.split(separator: " ", maxSplits: 1)
        guard parts.count == 2, parts[0] == "-" || Int64(parts[0]) != nil else { return nil }
        since = Int64(parts[0]).map { Timestamp(microsecondsSince1970: $0) }
        definition = String(parts[1])
    }
}

extension BeatSettings {
    /// The file's entries with their runtime overrides, then the other runtime entries by name.
    ///
    /// - Parameters:
    ///   - live: The stored text of each runtime entry, by name.
    ///   - warn: Called for an invalid entry. The file's entry then applies.
    func entries(with live: [String: String], _ warn: (String) -> Void = { _ in }) -> [BeatEntry] {
        var liveEntries: [String: BeatEntry] = [:]
        for (name, text) in live {
            do throws(ConfigurationError) {
                guard let stored = LiveEntry(text: text) else { throw ConfigurationError(problems: []) }
                var entry = try BeatEntry(name, definition: stored.definition, in: zone)
                entry.isLive = true
                entry.since = stored.since
                liveEntries[name] = entry
            } catch {
                warn("skipping the periodic task \(name) because its stored definition is invalid: \(error)")
            }
        }

        let namesInFile = Set(entries.map(\.name))
        let fileEntries = entries.map { liveEntries[$0.name] ?? $0 }
        let otherEntries = liveEntries.values.filter { !namesInFile.contains($0.name) }
        return fileEntries + otherEntries.sorted { $0.name < $1.name }
    }
}
