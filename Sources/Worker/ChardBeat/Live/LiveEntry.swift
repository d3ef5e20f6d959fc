import CeleryProtocol
import Foundation

/// A periodic task that was set at run time. Redis stores its creation time, or `-` if it overrides an entry of queues.yaml, and
/// its definition in YAML.
struct LiveEntry: Sendable, Hashable {
    /// Nil if it overrides an entry of queues.yaml.
    var since: Timestamp?
    var definition: String

    var text: String { "\(since.map { "\($0.microsecondsSince1970)" } ?? "-") \(definition)" }

    init(since: Timestamp?, definition: String) {
        self.since = since
        self.definition = definition
    }

    /// - Parameter map: As below `beat.entries`.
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
    /// - Parameter warn: Called for an invalid entry. The file's entry then applies.
    func entries(with live: [String: String], _ warn: (String) -> Void = { _ in }) -> [BeatEntry] {
        var read: [String: BeatEntry] = [:]
        for (name, text) in live {
            do throws(ConfigurationError) {
                guard let stored = LiveEntry(text: text) else { throw ConfigurationError(problems: []) }
                var entry = try BeatEntry(name, definition: stored.definition, in: zone)
                entry.isLive = true
                entry.since = stored.since
                read[name] = entry
            } catch {
                warn("skipping the periodic task \(name) because its stored definition is invalid: \(error)")
            }
        }
        let known = Set(entries.map(\.name))
        return entries.map { read[$0.name] ?? $0 }
            + read.values.filter { !known.contains($0.name) }.sorted { $0.name < $1.name }
    }
}
