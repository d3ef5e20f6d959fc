import ChardClient
import ChardIO

/// The records of running tasks in memory, under the rules of `RedisRunRecords`.
package struct MemoryRunRecords: RunRecordStore {
    package struct State: Sendable {
        /// When each holder's records expire, by `MemoryServers.now`.
        var deadlines: [String: Int] = [:]
        /// The `StoredMessage`s of each holder, by the names of their records.
        var records: [String: [String: [UInt8]]] = [:]
        var notices: [String: [String: Bool]] = [:]

        package var names: [String] { records.values.flatMap(\.keys).sorted() }

        package mutating func write(_ name: String, message: [UInt8], of holder: RunHolder, now: Int) {
            records[holder.name, default: [:]][name] = message
            deadlines[holder.name] = now + holder.lease.milliseconds
        }

        package mutating func delete(_ names: [String], of holder: RunHolder) {
            for name in names { records[holder.name]?[name] = nil }
        }
    }

    private let results: MemoryResults

    package init(link: MemoryLink) { results = MemoryResults(link: link) }

    private func perform<Value: Sendable>(_ body: (inout State, _ now: Int) -> Value) async throws -> Value {
        try await results.perform { state, now in body(&state.runs, now) }
    }

    package func renew(_ holder: RunHolder) async throws -> RunRenewal {
        try await perform { state, now in
            let names = state.records[holder.name, default: [:]].keys.sorted()
            state.deadlines[holder.name] = names.isEmpty ? nil : now + holder.lease.milliseconds
            return RunRenewal(records: names, notices: state.notices[holder.name] ?? [:])
        }
    }

    package func delete(records: [String], notices: [String], of holder: RunHolder) async throws {
        guard !records.isEmpty || !notices.isEmpty else { return }
        try await perform { state, _ in
            state.delete(records, of: holder)
            for name in notices { state.notices[holder.name]?[name] = nil }
        }
    }

    package func abandoned() async throws -> [(holder: String, records: [String])] {
        try await perform { state, now in
            // The random parts of the names must not decide the order, or a simulation could not be repeated.
            let expired = state.deadlines.filter { $0.value <= now }.keys
                .sorted { RunHolder.nodename(of: $0) < RunHolder.nodename(of: $1) }
            return expired.map { ($0, state.records[$0, default: [:]].keys.sorted()) }.filter { !$0.1.isEmpty }
        }
    }

    package func adopt(_ record: RunName, from holder: String, to adopter: RunHolder) async throws -> DeliveryBatch? {
        let name = record.text
        let message = try await perform { state, now -> [UInt8]? in
            if let message = state.records[adopter.name]?[name] { return message }
            guard state.deadlines[holder] ?? 0 <= now, let message = state.records[holder]?.removeValue(forKey: name)
            else { return nil }
            state.write(name, message: message, of: adopter, now: now)
            state.notices[record.holder, default: [:]][name] = false
            return message
        }
        return try message.map(StoredMessage.decode)
    }

    package func completeNotice(of record: RunName, hasDeadLetter: Bool) async throws {
        try await perform { state, _ in
            state.notices[record.holder, default: [:]][record.text] = hasDeadLetter ? true : nil
        }
    }
}

extension MemoryResults.State {
    /// Does what `run_start.lua` does. Returns false if a message is contested.
    package mutating func start(_ starts: [(record: RunRecord, isValid: Bool)], of holder: RunHolder, now: Int) -> Bool
    {
        let marks = starts.filter { !$0.isValid }.compactMap(\.record.receipt).map(Receipt.redeliveryMark)
        guard marks.allSatisfy({ receipts[$0] == nil }) else { return false }
        for (record, _) in starts {
            runs.write(record.name, message: record.message, of: holder, now: now)
            if let receipt = record.receipt { receipts[receipt] = now }
        }
        return true
    }
}
