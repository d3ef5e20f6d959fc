import CeleryProtocol
import CeleryWorker
import ChardAlerts
import ChardHistory
import ChardMonitorModel
import ChardRedis

/// Reads the keys under which Python stores results. If Chard cannot write results as the app does, for example with
/// pickle or compression, `-A` gives Chard's own keys another prefix.
extension Monitor {
    private static let ownPrefix = "chard-own:"
    /// At most this many bytes of a running task's state are read for a row of a list.
    private static let maxProgressBytes = 16_384
    /// The first byte of a pickle of protocol 2 or later.
    private static let pickleMarker: UInt8 = 0x80

    /// Reads the result that the app has stored. Returns nil if the app's keys are Chard's, or if it has stored nothing
    /// that the monitor can read.
    func appResult(_ id: String) async throws -> ResultMeta? {
        guard celery.configuration.resultBackend.keyPrefix.contains(Self.ownPrefix),
            let bytes = try await beginnings(of: [id], bytes: Self.mostBytes + 1).first, !bytes.isEmpty
        else { return nil }
        guard bytes.count <= Self.mostBytes else { throw tooLarge(bytes.count) }
        return Self.meta(bytes)
    }

    /// Why a result that exists cannot be read. Nil if there is none, or if it looks like JSON.
    func formatProblem(ofResult id: String) async -> String? {
        let bytes = try? await ask(.redis) { try await beginnings(of: [id], bytes: 64) }.first
        guard let first = bytes?.first, first != UInt8(ascii: "{") else { return nil }
        return first == Self.pickleMarker
            ? "The result is a pickle, which the monitor does not load. Read it with AsyncResult in your app."
            : "The result is in a format that the monitor cannot read. Read it with AsyncResult in your app."
    }

    /// The progress of those tasks that are running, by ID. It has no labels, so it needs no redaction.
    func progress(of tasks: [TaskRecord]) async -> [String: TaskProgress] {
        let running = tasks.filter { $0.state == "STARTED" && !$0.isOrphaned }.map(\.id)
        guard !running.isEmpty else { return [:] }

        var progressByID = (try? await history.progress(of: running)) ?? [:]
        let unreported = running.filter { progressByID[$0] == nil }
        if !dependencies.isDown(.redis) {
            let stored = try? await ask(.redis) { try await beginnings(of: unreported, bytes: Self.maxProgressBytes) }
            for (id, bytes) in zip(unreported, stored ?? []) { progressByID[id] = Self.meta(bytes)?.progress }
        }

        for id in progressByID.keys { progressByID[id]?.label = nil }
        return progressByID
    }

    private static func meta(_ bytes: [UInt8]) -> ResultMeta? {
        try? ResultMeta(json: StoredPayload.text(bytes, maxBytes: mostBytes))
    }

    /// The first bytes of each result, which are empty if there is none.
    private func beginnings(of ids: [String], bytes: Int) async throws -> [[UInt8]] {
        guard let client = celery.resultClient, !ids.isEmpty else { return [] }
        let prefix = celery.configuration.resultBackend.keyPrefix.replacing(Self.ownPrefix, with: "")
        let keys = RedisResultCommands(keyPrefix: prefix, expires: nil)
        let commands = ids.map { RedisCommand("GETRANGE", key: keys.key(of: $0), 0, bytes - 1) }
        return try await client.pipeline(commands, timeout: .seconds(3)).map { $0.bytes ?? [] }
    }
}

extension ResultMeta {
    /// What `update_state` has stored, if it looks like progress.
    var progress: TaskProgress? { status.isReady || status.isException ? nil : TaskProgress(result) }
}
