import CeleryProtocol
import ChardClient
import ChardCrypto
import ChardIO
import ChardRedis

/// An action on the command line or at the gateway. Monitors copy it into their audit logs.
package struct AuditRecord: Sendable, Hashable {
    /// Seconds since 1970.
    package var time: Double
    package var who: String
    /// The monitor's name for it, such as `queue-pause`.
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
        self.who = who
        self.action = action
        self.subject = subject
        self.details = details
        self.outcome = outcome
        self.isError = isError
    }

    /// Its ID in the Redis stream.
    package struct StreamID: Sendable, Hashable {
        package var milliseconds: Int
        package var number: Int

        package init(milliseconds: Int, number: Int) { (self.milliseconds, self.number) = (milliseconds, number) }
    }
}

extension Celery {
    /// The length of the stream, which buffers entries while no monitor runs.
    private static let maxRecords = 10_000

    private func key(of log: AuditRecord.Log) -> String? {
        results.map { "\($0.commands.globalPrefix)chard-\(log.rawValue)-\(place)" }
    }

    /// Appends an entry for the monitors. Does nothing without Redis.
    package func audit(_ record: AuditRecord, in log: AuditRecord.Log = .commands) async throws {
        guard let results, let stream = key(of: log) else { return }
        let value: CeleryValue = [
            "time": .double(record.time), "who": .string(record.who), "action": .string(record.action),
            "subject": .string(record.subject),
            "details": .string(record.details), "outcome": .string(record.outcome), "error": .bool(record.isError),
            "address": record.address.map(CeleryValue.string) ?? .null,
        ]
        let json = JSONWriter.bytes(value)
        let command = RedisCommand(
            "XADD",
            key: stream,
            "MAXLEN",
            "~",
            Self.maxRecords,
            "*",
            "deed",
            configuration.encryption.keys?.encrypt(json) ?? json
        )
        _ = try await results.client.send(command, timeout: .seconds(3))
    }

    /// The entries after a position, oldest first.
    package func auditRecords(
        in log: AuditRecord.Log,
        after place: AuditRecord.StreamID?
    ) async throws -> [(place: AuditRecord.StreamID, record: AuditRecord)] {
        guard let results, let stream = key(of: log) else { return [] }
        let start = place.map { "\($0.milliseconds)-\($0.number + 1)" } ?? "-"
        let reply = try await results.client.send(RedisCommand("XRANGE", key: stream, start, "+", "COUNT", 200))
        return (reply.array ?? []).compactMap { entry in
            guard let parts = entry.array, let id = parts.first?.text?.split(separator: "-").compactMap({ Int($0) }),
                id.count == 2,
                let bytes = parts.last?.array?.last?.bytes,
                let value = try? JSONParser.parse(Ciphertext.decryptIfNeeded(bytes))
            else { return nil }
            var record = AuditRecord(
                who: value["who"]?.stringValue ?? "",
                action: value["action"]?.stringValue ?? "",
                subject: value["subject"]?.stringValue ?? "",
                details: value["details"]?.stringValue ?? "",
                outcome: value["outcome"]?.stringValue ?? "",
                isError: value["error"] == .bool(true)
            )
            record.time = value["time"]?.doubleValue ?? record.time
            record.address = value["address"]?.stringValue
            return (AuditRecord.StreamID(milliseconds: id[0], number: id[1]), record)
        }
    }
}
