import CeleryProtocol
import ChardClient
import ChardIO
import ChardRedis

extension RevocationStore {
    private static let idsPerCall = 500

    /// Stores REVOKED for the tasks that have neither begun nor ended, so that who waits for them learns of it
    /// (`celery/worker/control.py`, _revoke). Every worker does so; the first has done it for all.
    ///
    /// - Parameter evenIfStarted: For tasks that no worker is running, whatever their state says.
    package func markRevoked(_ ids: [String], evenIfStarted: Bool = false) async throws {
        guard results.client.url.isCluster else { return try await markTogether(ids, evenIfStarted) }
        for group in Dictionary(grouping: ids, by: { RedisSlot.of(results.commands.key(of: $0)) }).values {
            try await markTogether(group, evenIfStarted)
        }
    }

    /// Those of tasks whose results are in one slot, if there are slots.
    private func markTogether(_ ids: [String], _ evenIfStarted: Bool) async throws {
        for start in stride(from: 0, to: ids.count, by: Self.idsPerCall) {
            let part = ids[start..<min(start + Self.idsPerCall, ids.count)]
            let documents = part.map { results.commands.protect(Self.document($0)) }
            _ = try await results.client.evaluate(
                Self.markScript,
                keys: part.map { results.commands.key(of: $0) },
                arguments: [String(results.commands.expiry ?? 0)] + documents + [evenIfStarted ? "1" : "0"] as [any RedisArgument]
            )
        }
    }

    private static func document(_ id: String) -> [UInt8] {
        var stamp = DateStamp()
        return ResultDocument(
            taskID: id,
            status: .revoked,
            result: JSONWriter.bytes(ExceptionRecord.taskRevoked("revoked").value),
            children: nil
        ).bytes(now: WallClock.microseconds, stamp: &stamp)
    }

    /// A state that is final, or that says that the task runs, is left alone.
    private static let markScript = LuaLibrary.stores.script(PackageResources.revocation_mark_lua)
}
