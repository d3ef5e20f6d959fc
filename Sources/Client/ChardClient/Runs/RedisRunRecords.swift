import CeleryProtocol
import ChardBroker
import ChardIO
import ChardRedis
import ChardRedisBroker

/// The records of running tasks in Redis: in the broker if that is Redis, and otherwise in the result backend.
///
/// The key `holdersKey` is a sorted set of the holders, by their deadline on Redis's clock. Each holder has a hash of
/// its records under `KEY:HOLDER`, and a hash of its notices under `KEY.notices:HOLDER`.
package struct RedisRunRecords: RunRecordStore {
    /// How long a notice waits for a worker that is cut off.
    private static let noticeLifetime = Duration.seconds(7 * 86_400)

    package static let startScript = LuaLibrary.client.script(PackageResources.run_start_lua)
    private static let renewScript = LuaLibrary.client.script(PackageResources.run_renew_lua)
    private static let listScript = LuaLibrary.client.script(PackageResources.run_list_abandoned_lua)
    private static let adoptScript = LuaLibrary.client.script(PackageResources.run_adopt_lua)
    private static let noticeScript = LuaLibrary.client.script(PackageResources.run_complete_notice_lua)

    private let holdersKey: String
    /// Nil in the broker, where a task waits for its acknowledgement and needs no receipt.
    private let receiptsKey: String?
    private let send: @Sendable (RedisCommand) async throws -> RedisValue
    private let decode: @Sendable (_ stored: [UInt8], _ queue: String) throws -> DeliveryBatch

    /// Returns nil if neither the broker nor the result backend is Redis.
    ///
    /// - Parameter sendToBroker: Sends a command on a connection to a Redis broker.
    package init?(_ celery: Celery, sendToBroker: @escaping @Sendable (RedisCommand) async throws -> RedisValue) {
        if let broker = celery.broker as? RedisBroker {
            holdersKey = broker.runsKey
            receiptsKey = nil
            send = sendToBroker
            decode = RedisBroker.message(ofRecord:queue:)
            return
        }
        guard let results = celery.results else { return nil }
        let commands = results.commands
        // One script writes records and receipts, so a cluster must keep them in one slot.
        let slot = commands.isCluster ? RedisSlot.tagged(commands.receiptsKey) : ""
        holdersKey = "\(commands.prefix)chard-runs\(slot)@\(celery.configuration.broker.urls.first?.virtualHost ?? "/")"
        receiptsKey = commands.receiptsKey
        send = { try await results.client.send($0) }
        decode = { stored, _ in try StoredMessage.decode(stored) }
    }

    private func recordsKey(of holder: String) -> String { "\(holdersKey):\(holder)" }
    private func noticesKey(of holder: String) -> String { "\(holdersKey).notices:\(holder)" }

    // MARK: Commands for the worker's own connection

    /// Writes records and their receipts. It writes nothing and replies with null if a message is contested.
    ///
    /// - Parameter starts: Each record, and whether its delivery is known to be valid, so that it is never contested.
    package func startCommand(_ starts: [(record: RunRecord, isValid: Bool)], of holder: RunHolder) -> RedisCommand {
        var arguments: [any RedisArgument] = [holder.name, holder.lease.milliseconds, Receipt.lifetime]
        for (record, isValid) in starts {
            let mark = isValid ? nil : record.receipt.map(Receipt.redeliveryMark)
            arguments.append(record.name)
            arguments.append(record.message)
            arguments.append(record.receipt.map { String($0, radix: 16) } ?? "")
            arguments.append(mark.map { String($0, radix: 16) } ?? "")
        }
        let keys = [holdersKey, recordsKey(of: holder.name), receiptsKey ?? ""]
        return RedisCommand(evaluate: Self.startScript, keys: keys, arguments: arguments)
    }

    package func deleteCommand(_ names: [String], of holder: RunHolder) -> RedisCommand {
        RedisCommand("HDEL", key: recordsKey(of: holder.name), arguments: names)
    }

    // MARK: RunRecordStore

    package func renew(_ holder: RunHolder) async throws -> RunRenewal {
        let keys = [holdersKey, recordsKey(of: holder.name), noticesKey(of: holder.name)]
        let reply = try await evaluate(Self.renewScript, keys: keys, holder.name, holder.lease.milliseconds)
        let fields = reply.array?.last?.array?.compactMap(\.text) ?? []
        var notices: [String: Bool] = [:]
        for index in stride(from: 0, to: fields.count - 1, by: 2) { notices[fields[index]] = fields[index + 1] == "1" }
        return RunRenewal(records: reply.array?.first?.array?.compactMap(\.text) ?? [], notices: notices)
    }

    package func delete(records: [String], notices: [String], of holder: RunHolder) async throws {
        if !records.isEmpty { _ = try await send(deleteCommand(records, of: holder)) }
        if !notices.isEmpty {
            _ = try await send(RedisCommand("HDEL", key: noticesKey(of: holder.name), arguments: notices))
        }
    }

    package func abandoned() async throws -> [(holder: String, records: [String])] {
        // This saves an idle worker a script, because some hosts bill each command in it.
        guard try await send(RedisCommand("EXISTS", key: holdersKey)).integer != 0 else { return [] }
        let lists = try await evaluate(Self.listScript, keys: [holdersKey], recordsKey(of: "")).array ?? []
        return lists.compactMap { list in
            let names = list.array?.compactMap(\.text) ?? []
            return names.last.map { ($0, names.dropLast()) }
        }
    }

    package func adopt(_ record: RunName, from holder: String, to adopter: RunHolder) async throws -> DeliveryBatch? {
        let reply = try await evaluate(
            Self.adoptScript,
            keys: [holdersKey, recordsKey(of: holder), recordsKey(of: adopter.name), noticesKey(of: record.holder)],
            record.text,
            holder,
            adopter.name,
            adopter.lease.milliseconds,
            Self.noticeLifetime.milliseconds
        )
        return try reply.bytes.map { try decode($0, record.queue) }
    }

    package func completeNotice(of record: RunName, hasDeadLetter: Bool) async throws {
        _ = try await evaluate(
            Self.noticeScript,
            keys: [noticesKey(of: record.holder)],
            record.text,
            hasDeadLetter ? 1 : 0,
            Self.noticeLifetime.milliseconds
        )
    }

    /// These calls are rare, so they carry their source and work on any connection.
    private func evaluate(
        _ script: RedisScript,
        keys: [String],
        _ arguments: any RedisArgument...
    ) async throws -> RedisValue {
        try await send(RedisCommand(evaluateSource: script, keys: keys, arguments: arguments))
    }
}

extension Celery {
    /// The number of tasks in each queue that have died with their worker, and that no other worker has reported yet.
    package func lostTaskCounts(timeout: Duration) async throws -> [String: Int] {
        let store = RedisRunRecords(self) { [self] command in
            try await publisher.perform(timeout: timeout) { (queues) throws(BrokerError) in
                try (queues as? any RedisCommandAccess)?.call(command) ?? .null
            }
        }
        guard let store else { return [:] }
        let abandoned = try await withTimeout(timeout, "counting lost tasks") { try await store.abandoned() }
        let names = abandoned.flatMap(\.records).compactMap(RunName.init)
        return Dictionary(names.map { ($0.queue, 1) }, uniquingKeysWith: +)
    }
}
