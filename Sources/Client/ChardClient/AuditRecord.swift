import CeleryProtocol
import ChardCrypto
import ChardIO
import ChardRedis

/// What somebody did on the command line. Monitors take it into their audit logs.
package struct Deed: Sendable, Hashable {
    /// Seconds since 1970.
    package var time: Double
    package var who: String
    /// As the monitor calls it: `queue-pause`.
    package var action: String
    package var subject: String
    package var details: String
    package var outcome: String
    package var isError: Bool
    /// The network address of the caller; nil for the command line.
    package var address: String?

    /// Each log has its own size limit, so that a flood of denials cannot push out other entries.
    package enum Log: String, Sendable, CaseIterable {
        case commands = "deeds"
        case denials
    }

    /// The actions of the entries in ``Log/denials``.
    package static let denialAction = "gateway-denied"
    package static let rejectionAction = "message-rejected"

    package init(
        who: String,
        action: String,
        subject: String,
        details: String = "",
        outcome: String,
        isError: Bool = false
    ) {
        time = WallClock.seconds
        (self.who, self.action, self.subject, self.details) = (who, action, subject, details)
        (self.outcome, self.isError) = (outcome, isError)
    }

    /// Where it stands among all.
    package struct Place: Sendable, Hashable {
        package var milliseconds: Int
        package var number: Int

        package init(milliseconds: Int, number: Int) { (self.milliseconds, self.number) = (milliseconds, number) }
    }
}

extension Celery {
    /// So many are kept for monitors that are away.
    private static let mostDeeds = 10_000

    private func key(of log: Deed.Log) -> String? {
        results.map { "\($0.commands.globalPrefix)chard-\(log.rawValue)-\(place)" }
    }

    /// Tells the monitors. Nothing without Redis.
    package func tell(_ deed: Deed, in log: Deed.Log = .commands) async throws {
        guard let results, let deedsKey = key(of: log) else { return }
        let value: CeleryValue = [
            "time": .double(deed.time), "who": .string(deed.who), "action": .string(deed.action),
            "subject": .string(deed.subject),
            "details": .string(deed.details), "outcome": .string(deed.outcome), "error": .bool(deed.isError),
            "address": deed.address.map(CeleryValue.string) ?? .null,
        ]
        let json = JSONWriter.bytes(value)
        let command = RedisCommand(
            "XADD",
            key: deedsKey,
            "MAXLEN",
            "~",
            Self.mostDeeds,
            "*",
            "deed",
            configuration.encryption.keys?.encrypt(json) ?? json
        )
        _ = try await results.client.send(command, timeout: .seconds(3))
    }

    /// The deeds after a place, the oldest first.
    package func deeds(in log: Deed.Log, after place: Deed.Place?) async throws -> [(place: Deed.Place, deed: Deed)] {
        guard let results, let deedsKey = key(of: log) else { return [] }
        let start = place.map { "\($0.milliseconds)-\($0.number + 1)" } ?? "-"
        let reply = try await results.client.send(RedisCommand("XRANGE", key: deedsKey, start, "+", "COUNT", 200))
        return (reply.array ?? []).compactMap { entry in
            guard let parts = entry.array, let id = parts.first?.text?.split(separator: "-").compactMap({ Int($0) }),
                id.count == 2,
                let bytes = parts.last?.array?.last?.bytes,
                let value = try? JSONParser.parse(Ciphertext.decryptIfNeeded(bytes))
            else { return nil }
            var deed = Deed(
                who: value["who"]?.stringValue ?? "",
                action: value["action"]?.stringValue ?? "",
                subject: value["subject"]?.stringValue ?? "",
                details: value["details"]?.stringValue ?? "",
                outcome: value["outcome"]?.stringValue ?? "",
                isError: value["error"] == .bool(true)
            )
            deed.time = value["time"]?.doubleValue ?? deed.time
            deed.address = value["address"]?.stringValue
            return (Deed.Place(milliseconds: id[0], number: id[1]), deed)
        }
    }
}
