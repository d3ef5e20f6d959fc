import CeleryProtocol
import ChardIO
import ChardRedis
import ChardStores
import Synchronization

private let checkpointSerial = Atomic(0)

extension TaskContext {
    /// Keeps how far the task has come, so that a later start of it can go on from there: after a retry, after the
    /// death of its worker, or on another one. The last one counts; it is dropped when the task succeeds.
    ///
    /// Kept in Redis for `worker.checkpoint_expires`, beside the result, compressed where that makes it smaller. Returns
    /// when it is stored, and waits while Redis is unavailable or full.
    ///
    /// - Throws: `CheckpointError`: too large (`worker.checkpoint_limit`), no Redis, or superseded, when the task was
    ///   started again meanwhile and this run no longer counts. The error of Redis if it denies access.
    public func checkpoint(_ value: some Encodable & Sendable) async throws {
        try await checkpoint(bytes: try CeleryEncoder().json(value))
    }

    /// What this task has last kept by `checkpoint(_:)`, in this start or an earlier one; nil when there is nothing.
    ///
    /// From here on what earlier starts write is refused.
    ///
    /// - Throws: `CheckpointError`, also for one that is no `Value`; the error of Redis if it denies access.
    public func lastCheckpoint<Value: Decodable>(as type: Value.Type) async throws -> Value? {
        guard let bytes = try await lastCheckpointBytes() else { return nil }
        do {
            return try CeleryDecoder().decode(type, json: bytes)
        } catch {
            throw CheckpointError.unreadable("it is not a valid \(type): \(error)")
        }
    }

    /// As `checkpoint(_:)`, for bytes of any kind.
    public func checkpoint(bytes: [UInt8]) async throws {
        run.hasCheckpoint.store(true, ordering: .relaxed)
        var writer = checkpointWriter
        let numbers = run.state.withLock { $0.rare.writes }
        writer.after = numbers.mark(before: bytes)
        writer.serial = checkpointSerial.add(1, ordering: .relaxed).newValue
        do {
            try await waitingForRedis { try await checkpoints().write(bytes, of: id, by: writer) }
            run.state.withLock { [after = writer.after] in $0.rare.writes.advance(to: bytes, after: after) }
        } catch CheckpointError.superseded {
            services.isSuperseded(run)
            throw CheckpointError.superseded
        }
    }

    /// As `lastCheckpoint(as:)`, for bytes of any kind.
    public func lastCheckpointBytes() async throws -> [UInt8]? {
        let stored: (bytes: [UInt8]?, after: String)
        var writer = checkpointWriter
        // An identical message that starts from the beginning later must not match this one's session writes.
        writer.after = TaskID.make()
        do {
            stored = try await waitingForRedis { try await checkpoints().read(of: id, by: writer) }
        } catch CheckpointError.superseded {
            services.isSuperseded(run)
            throw CheckpointError.superseded
        }
        run.hasCheckpoint.store(true, ordering: .relaxed)
        run.state.withLock { $0.rare.writes.resume(from: stored.bytes, after: stored.after) }
        return stored.bytes
    }

    /// Bytes of the largest checkpoint.
    package var checkpointLimit: Int { services.configuration.worker.checkpointLimit }
    /// How long a checkpoint is kept.
    package var checkpointLifetime: Duration { services.configuration.worker.checkpointExpires }

    /// An error would discard the task's work. Time limits, revocation and shutdown end the wait.
    private func waitingForRedis<Value>(_ request: () async throws -> Value) async throws -> Value {
        var delays = Backoff(from: .milliseconds(100), to: .seconds(2))
        while true {
            do {
                return try await request()
            } catch let error as RedisError where error.isOutage {
                services.celery.troubles.note("using a checkpoint", error)
            }
            await delays.sleep(services.clock)
            try checkCancellation()
            try Task.checkCancellation()
        }
    }

    private func checkpoints() throws(CheckpointError) -> any CheckpointLedger {
        guard let checkpoints = services.checkpoints else {
            throw .notAvailable("they need Redis; set result_backend.url")
        }
        guard PoolMembership.current == nil else {
            throw .notAvailable("they are not supported with pool: processes; run the task on the worker's threads")
        }
        return checkpoints
    }

    /// A later try comes after all starts of the one before it.
    private var checkpointWriter: CheckpointStore.Writer {
        if let hold = run.delivery.hold, hold.fence > 0 {
            return CheckpointStore.Writer(fence: hold.fence, leaseKey: services.leases?.key(hold.lease.taskID, hold.lease.retries))
        }
        let starts = run.state.withLock { $0.starts }
        // A replacement counts its retries from zero.
        let attempt = min(run.message.replacedTaskNesting, 9000) * 1_000_000 + min(run.message.retries, 999_999)
        return CheckpointStore.Writer(fence: attempt * 1_000_000 + starts, leaseKey: nil)
    }
}

extension RedisError {
    /// Whether the same request will succeed when Redis is back or has room again.
    fileprivate var isOutage: Bool {
        switch self {
        case .notConnected, .timedOut, .lost, .tooManyCalls: true
        case .server(let error):
            ["OOM", "MISCONF", "READONLY", "NOREPLICAS", "LOADING", "BUSY", "MASTERDOWN", "CLUSTERDOWN", "TRYAGAIN"]
                .contains(error.code)
        case .authenticationRefused, .protocolError, .transactionAborted, .cancelled, .closed: false
        }
    }
}
