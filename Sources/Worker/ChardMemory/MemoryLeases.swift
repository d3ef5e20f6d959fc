import ChardClient
import ChardIO
import ChardStores

/// The leases of long tasks in memory, under the rules of `LeaseScripts`. It needs no index, because it can look at
/// every lease.
struct MemoryLeases: LeaseLedger {
    let results: MemoryResults
    let duration: Duration

    func key(_ id: String, _ retries: Int) -> String { "\(id).\(retries)" }

    /// Runs one atomic step on a lease's record. `hasSucceeded` says whether a SUCCESS is stored for its task.
    private func change<Value: Sendable>(
        _ lease: Lease,
        _ body: (inout LeaseRecord?, _ hasSucceeded: Bool, _ now: Int) -> Value
    ) async throws -> Value {
        try await results.perform { state, now in
            let hasSucceeded = state.documents[lease.taskID]?.status == .success
            return body(&state.leases[key(lease.taskID, lease.retries)], hasSucceeded, now)
        }
    }

    func take(_ request: Lease.Request) async throws -> Lease.Acquisition {
        try await change(request.lease) { stored, hasSucceeded, now in
            var record = stored ?? LeaseRecord(request: request)
            // A repeated request gets the same reply.
            if record.phase == .held, record.request.token == request.token { return record.acquisition }

            switch record.admission(of: request, isStored: stored != nil, hasSucceeded: hasSucceeded, now: now) {
            case .denied(let reply):
                return reply
            case .hasReceipt:
                stored?.receipts[request.identity.digest] = now
                return .isDuplicate
            case .admitted(let starts, let resumes):
                if !resumes, record.isInUse { return .isBusy }
                guard starts < request.mostStarts else { return .tooManyStarts(starts + 1) }

                record.hold(for: request, earlierStarts: starts, resumes: resumes, now: now)
                record.isIDReused = hasSucceeded
                record.expiry = now + duration.milliseconds
                stored = record
                return record.acquisition
            }
        }
    }

    func confirm(_ lease: Lease, of message: MessageIdentity) async throws {
        try await change(lease) { record, _, _ in record?.receipts[message.digest] = nil }
    }

    func renew(_ lease: Lease) async throws -> Lease.Renewal {
        try await change(lease) { record, _, now in
            guard let isHeld = record?.isHeld(by: lease) else { return .unknown }
            guard isHeld else { return .lost }
            record?.expiry = now + duration.milliseconds
            return .renewed
        }
    }

    func restore(_ request: Lease.Request, starts: Int, isIDReused: Bool) async throws -> Bool {
        try await change(request.lease) { record, hasSucceeded, now in
            guard record == nil, isIDReused || !hasSucceeded else { return false }
            record = LeaseRecord(
                phase: .held,
                request: request,
                fence: request.lease.fence,
                starts: starts,
                expiry: now + duration.milliseconds,
                isIDReused: isIDReused
            )
            return true
        }
    }

    func store(_ document: ResultDocument, _ lease: Lease) async throws -> Bool {
        try await results.perform { state, _ in
            let key = key(lease.taskID, lease.retries)
            // Only a record can show that the lease was lost, so the state is stored if there is none.
            if let record = state.leases[key], !record.isHeld(by: lease) { return false }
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
            guard let current = record, current.isInUse else { return .nothing }
            guard current.expiry <= now else { return .notLapsed(expiry: current.expiry) }
            return beginMove(&record, counts: true, now: now)
        }
    }

    /// Takes the lease from its holder, so that the caller can publish its message again.
    ///
    /// - Parameter counts: Whether the interrupted start counts towards the limit of starts.
    private func beginMove(_ stored: inout LeaseRecord?, counts: Bool, now: Int) -> Lease.Claim {
        guard var record = stored else { return .nothing }
        record.phase = .moving
        record.fence += 1
        record.expiry = now + duration.milliseconds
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
