import ChardClient
import ChardIO
import ChardStores

/// The leases of long tasks in memory, under the rules of `LeaseScripts`. It needs no index, because it can look at
/// every lease.
struct MemoryLeases: LeaseLedger {
    /// The lease of one task ID and retry count.
    struct Record: Sendable {
        enum Phase {
            /// A worker runs the task.
            case held
            /// A worker is publishing the message again.
            case moving
            /// The broker has the message again.
            case queued
            /// The attempt is over.
            case ended
        }

        var phase = Phase.ended
        /// The request with which the lease was last taken. It contains the message.
        var request: Lease.Request
        /// Grows with each change of the holder, so that an earlier holder's requests can be rejected.
        var fence = 0
        var starts = 0
        /// When another worker may take the lease away, in milliseconds.
        var expiry = 0
        /// Whether a SUCCESS was stored under the task's ID before the holder's message began.
        var isIDReused = false
        /// Whether the holder has stored its own SUCCESS.
        var hasStoredSuccess = false
        /// When the lease took over each message whose acknowledgement is not confirmed yet, by the message's digest.
        var receipts: [UInt64: Int] = [:]
        /// The fences of the copies that were still in the broker when another message took the lease.
        var queuedCopies: Set<Int> = []

        var isInUse: Bool { phase == .held || phase == .moving }

        func isHeld(by lease: Lease) -> Bool { phase == .held && fence == lease.fence }
    }

    /// Whether a message may compete for a lease, judging by where it came from.
    private enum Admission {
        /// - Parameters:
        ///   - starts: How often the message has been started before.
        ///   - resumes: Whether the message is the lease's own, which comes back from the broker.
        case admitted(starts: Int, resumes: Bool)
        case denied(Lease.Acquisition)
    }

    let results: MemoryResults
    let duration: Duration

    private var durationMilliseconds: Int { Int(duration.nanoseconds / 1_000_000) }

    func key(_ id: String, _ retries: Int) -> String { "\(id).\(retries)" }

    /// Runs one atomic step on a lease's record. `hasSucceeded` says whether a SUCCESS is stored for its task.
    private func change<Value: Sendable>(
        _ lease: Lease,
        _ body: (inout Record?, _ hasSucceeded: Bool, _ now: Int) -> Value
    ) async throws -> Value {
        try await results.perform { state, now in
            let hasSucceeded = state.documents[lease.taskID]?.status == .success
            return body(&state.leases[key(lease.taskID, lease.retries)], hasSucceeded, now)
        }
    }

    func take(_ request: Lease.Request) async throws -> Lease.Acquisition {
        try await change(request.lease) { stored, hasSucceeded, now in
            var record = stored ?? Record(request: request)
            // A repeated request gets the same reply.
            if record.phase == .held, record.request.token == request.token {
                return .taken(fence: record.fence, starts: record.starts, isIDReused: record.isIDReused)
            }

            switch Self.admit(request, to: &record, stored: &stored, hasSucceeded: hasSucceeded, now: now) {
            case .denied(let reply):
                return reply
            case .admitted(let starts, let resumes):
                if !resumes, record.isInUse { return .isBusy }
                guard starts < request.mostStarts else { return .tooManyStarts(starts + 1) }
                if !resumes, record.phase == .queued { record.queuedCopies.insert(record.fence) }

                record.phase = .held
                record.request = request
                record.isIDReused = hasSucceeded
                record.fence += 1
                record.starts = starts + 1
                record.expiry = now + durationMilliseconds
                record.hasStoredSuccess = false
                stored = record
                return .taken(fence: record.fence, starts: record.starts, isIDReused: hasSucceeded)
            }
        }
    }

    /// Rejects duplicates, and messages whose task has succeeded.
    ///
    /// - Parameters:
    ///   - record: A working copy of the lease, which is stored only if the lease is taken.
    ///   - stored: The lease as it is stored. A change to it applies even if the message is denied.
    private static func admit(
        _ request: Lease.Request,
        to record: inout Record,
        stored: inout Record?,
        hasSucceeded: Bool,
        now: Int
    ) -> Admission {
        let digest = request.identity.digest
        switch request.origin {
        case .copy(let fence, let startsOfCopy):
            let isAwaited = (record.phase == .moving || record.phase == .queued) && fence >= record.fence
            let resumes = stored == nil || isAwaited
            if resumes, hasSucceeded, record.hasStoredSuccess { return .denied(.hasSucceeded) }
            guard resumes || record.queuedCopies.contains(fence) else { return .denied(.isDuplicate) }

            let starts = resumes && stored != nil ? record.starts : startsOfCopy
            record.fence = max(record.fence, fence)
            record.queuedCopies.remove(fence)
            return .admitted(starts: starts, resumes: resumes)

        case .resent:
            if hasSucceeded { return .denied(.hasSucceeded) }
            if record.phase != .ended { return .denied(.isDuplicate) }

        case .redelivered:
            if let receiptTime = record.receipts[digest], now - receiptTime < Receipt.lifetime * 1000 {
                // A live worker may be about to remove a recent receipt, so it does not prove a duplicate yet.
                guard .milliseconds(now - receiptTime) >= Receipt.confirmationTime else {
                    return .denied(.isBusy)
                }
                stored?.receipts[digest] = now
                return .denied(.isDuplicate)
            }

        case .new:
            break
        }

        record.receipts[digest] = now
        return .admitted(starts: 0, resumes: false)
    }

    func confirm(_ lease: Lease, of message: MessageIdentity) async throws {
        try await change(lease) { record, _, _ in record?.receipts[message.digest] = nil }
    }

    func renew(_ lease: Lease) async throws -> Lease.Renewal {
        try await change(lease) { record, _, now in
            guard let isHeld = record?.isHeld(by: lease) else { return .unknown }
            guard isHeld else { return .lost }
            record?.expiry = now + durationMilliseconds
            return .renewed
        }
    }

    func restore(_ request: Lease.Request, starts: Int, isIDReused: Bool) async throws -> Bool {
        try await change(request.lease) { record, hasSucceeded, now in
            guard record == nil, isIDReused || !hasSucceeded else { return false }
            record = Record(
                phase: .held,
                request: request,
                fence: request.lease.fence,
                starts: starts,
                expiry: now + durationMilliseconds,
                isIDReused: isIDReused
            )
            return true
        }
    }

    func store(_ document: ResultDocument, _ lease: Lease) async throws -> Bool {
        try await results.perform { state, _ in
            let key = key(lease.taskID, lease.retries)
            guard state.leases[key]?.isHeld(by: lease) != false else { return false }
            if document.status == .success { state.leases[key]?.hasStoredSuccess = true }
            state.store(document)
            return true
        }
    }

    func end(_ lease: Lease, success: Bool) async throws {
        try await change(lease) { record, _, _ in
            if record?.isHeld(by: lease) == true { record?.phase = .ended }
        }
    }

    func claim(_ lease: Lease, counts: Bool) async throws -> Lease.Claim {
        try await change(lease) { record, _, now in
            guard record?.isHeld(by: lease) == true else { return .nothing }
            return beginMove(&record, counts: counts, now: now)
        }
    }

    func claimLapsed(_ lease: Lease) async throws -> Lease.Claim {
        try await change(lease) { record, _, now in
            guard let expiry = record?.expiry, record?.isInUse == true else { return .nothing }
            guard expiry <= now else { return .notLapsed(expiry: expiry) }
            return beginMove(&record, counts: true, now: now)
        }
    }

    /// Takes the lease from its holder, so that the caller can publish its message again.
    ///
    /// - Parameter counts: Whether the interrupted start counts towards the limit of starts.
    private func beginMove(_ stored: inout Record?, counts: Bool, now: Int) -> Lease.Claim {
        guard var record = stored else { return .nothing }
        record.phase = .moving
        record.fence += 1
        record.expiry = now + durationMilliseconds
        if !counts { record.starts -= 1 }
        stored = record

        let request = record.request
        return .claimed(fence: record.fence, starts: record.starts, request.message, worker: request.worker)
    }

    func markQueued(_ lease: Lease, fence: Int) async throws {
        try await change(lease) { record, _, _ in
            if record?.phase == .moving, record?.fence == fence { record?.phase = .queued }
        }
    }

    func due(_ queue: String) async throws -> [Lease] {
        try await results.perform { state, now in
            state.leases.sorted { $0.key < $1.key }.map(\.value)
                .filter { $0.isInUse && $0.expiry <= now && $0.request.lease.queue == queue }
                .map { $0.request.lease.with(fence: $0.fence) }
        }
    }

    // These two maintain Redis's index of leases, which has no counterpart here.

    func postpone(_ lease: Lease, until expiry: Int) async throws {}

    func unlist(_ lease: Lease) async throws {}
}

extension MemoryResults.State {
    /// The keys of the leases that hold a message.
    package var leasesInUse: [String] { leases.filter(\.value.isInUse).keys.sorted() }
}
