import CeleryProtocol
import ChardClient
import ChardCrypto
import ChardIO
import ChardRedis

/// The record of an action on the command line or at the gateway. Monitors copy it into their audit logs.
package struct AuditRecord: Sendable, Hashable {
    /// When the action was taken, in seconds since 1970.
    package var time: Double
    package var who: String
    /// The monitor's name for the action, such as `queue-pause`.
    package var action: String
    package var subject: String
    package var details: String
    package var outcome: String
    package var isError: Bool
    /// The network address of the caller; nil for the command line.
    package var address: String?

    /// A Redis stream of records. Each has its own size limit, so that a flood of denials cannot push out other
    /// entries.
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

    /// A record's ID in its Redis stream.
    package struct StreamID: Sendable, Hashable {
        package var milliseconds: Int
        package var number: Int

        package init(milliseconds: Int, number: Int) {
            self.milliseconds = milliseconds
            self.number = number
        }
    }
}

// MARK: - Stored form

extension AuditRecord {
    fileprivate init(stored value: CeleryValue) {
        self.init(
            who: value["who"]?.stringValue ?? "",
            action: value["action"]?.stringValue ?? "",
            subject: value["subject"]?.stringValue ?? "",
            details: value["details"]?.stringValue ?? "",
            outcome: value["outcome"]?.stringValue ?? "",
            isError: value["error"] == .bool(true)
        )
        time = value["time"]?.doubleValue ?? time
        address = value["address"]?.stringValue
    }

    fileprivate var storedValue: CeleryValue {
        [
            "time": .double(time),
            "who": .string(who),
            "action": .string(action),
            "subject": .string(subject),
            "details": .string(details),
            "outcome": .string(outcome),
            "error": .bool(isError),
            "address": address.map(CeleryValue.string) ?? .null,
        ]
    }
}

extension AuditRecord.StreamID {
    /// Parses Redis's form, `MILLISECONDS-NUMBER`.
    fileprivate init?(text: String) {
        let numbers = text.split(separator: "-").compactMap { Int($0) }
        guard numbers.count == 2 else { return nil }
        self.init(milliseconds: numbers[0], number: numbers[1])
    }
}

extension Celery {
    /// The length of the stream, which buffers entries while no monitor runs.
    private static let maxRecords = 10_000
    private static let recordsPerPage = 200

    private func key(of log: AuditRecord.Log) -> String? {
        store.map { "\($0.commands.globalPrefix)chard-\(log.rawValue)-\(place)" }
    }

    /// Appends an entry for the monitors. Does nothing without Redis.
    package func audit(_ record: AuditRecord, in log: AuditRecord.Log = .commands) async throws {
        guard let store, let stream = key(of: log) else { return }
        let json = JSONWriter.bytes(record.storedValue)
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
        _ = try await store.client.send(command, timeout: .seconds(3))
    }

    /// Returns a page of the entries after a position, oldest first. Entries that cannot be read are skipped.
    package func auditRecords(
        in log: AuditRecord.Log,
        after place: AuditRecord.StreamID?
    ) async throws -> [(place: AuditRecord.StreamID, record: AuditRecord)] {
        guard let store, let stream = key(of: log) else { return [] }
        let start = place.map { "\($0.milliseconds)-\($0.number + 1)" } ?? "-"
        let reply = try await store.client.send(
            RedisCommand("XRANGE", key: stream, start, "+", "COUNT", Self.recordsPerPage)
        )
        return (reply.array ?? []).compactMap { entry in
            // An entry is `[ID, [field, value]]`.
            guard let parts = entry.array, let id = parts.first?.text.flatMap(AuditRecord.StreamID.init(text:)),
                let bytes = parts.last?.array?.last?.bytes,
                let value = try? JSONParser.parse(Ciphertext.decryptIfNeeded(bytes))
            else { return nil }
            return (id, AuditRecord(stored: value))
        }
    }
}
