import Foundation

/// One announced change: published as JSON, `{"change": "updated", "version": 7}`, on the channel named like the key.
package struct StateChange: Sendable, Hashable {
    package enum Kind: String, Sendable, Hashable, Codable {
        case created, updated, deleted
        /// The time to live was changed.
        case expiry
        /// A node has added its counts to a metric.
        case counted
    }

    package var kind: StateKind
    /// The agent's, session's or model's name; of a metric `{service}:{metric_name}`.
    package var name: String
    package var change: Kind
    /// The version after the change, of what was deleted the last one; 0 for metrics.
    package var version: Int

    package init(kind: StateKind, name: String, change: Kind, version: Int) {
        self.kind = kind
        self.name = name
        self.change = change
        self.version = version
    }
}

extension StateChange {
    private struct Payload: Decodable {
        var change: Kind
        var version: Int?
    }

    /// Reads an announcement, which is about many documents if it comes from the kind's bulk channel.
    static func all(kind: StateKind, channel: String, payload: [UInt8]) -> [StateChange] {
        guard channel == kind.bulkChannel, kind != .metric else {
            return StateChange(kind: kind, channel: channel, payload: payload).map { [$0] } ?? []
        }
        let lines = payload.split(separator: UInt8(ascii: "\n")).map { String(decoding: $0, as: UTF8.self) }
        guard let version = lines.first.flatMap({ Int($0) }) else { return [] }
        return lines.dropFirst().map { StateChange(kind: kind, name: $0, change: .created, version: version) }
    }

    /// Reads an announcement; nil for what is none.
    init?(kind: StateKind, channel: String, payload: [UInt8]) {
        guard let name = kind.name(inKey: channel),
            let payload = try? JSONDecoder().decode(Payload.self, from: Data(payload))
        else { return nil }
        self.init(kind: kind, name: name, change: payload.change, version: payload.version ?? 0)
    }
}
