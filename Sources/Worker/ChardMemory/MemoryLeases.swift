import ChardClient
import ChardIO
import ChardStores

/// The counterpart of `LeaseScripts`. It needs no index, because it can look at every lease.
struct MemoryLeases: LeaseLedger {
    struct Record: Sendable {
        enum Phase { case held, moving, queued, ended }

        var phase = Phase.ended
        var request: Lease.Request
        var fence = 0
        var starts = 0
        var expiry = 0
        var isIDReused = false
        var hasStoredSuccess = false
        var receipts: [UInt64: Int] = [:]
        var queuedCopies: Set<Int> = []

        var isInUse: Bool { phase == .held || phase == .moving }

        func isHeld(by lease: Lease) -> Bool { phase == .held && fence == lease.fence }
    }

    let results: MemoryResults
    let duration: Duration

    private var milliseconds: Int { Int(duration.nanoseconds / 1_000_000) }

    func key(_ id: String, _ retries: Int) -> String { "\(id).\(retries)" }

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
            if record.phase == .held, record.request.token == request.token {
                return .taken(fence: record.fence, starts: record.starts, isIDReused: record.isIDReused)
            }
            let digest = request.identity.digest
            var starts = 0
            var resumes = false
            switch request.origin {
            case .copy(let fence, let count):
                resumes = stored == nil || [.moving, .queued].contains(record.phase) && fence >= record.fence
                if resumes, hasSucceeded, record.hasStoredSuccess { return .hasSucceeded }
                guard resumes || record.queuedCopies.contains(fence) else { return .isDuplicate }
                starts = resumes && stored != nil ? record.starts : count
                record.fence = max(record.fence, fence)
                record.queuedCopies.remove(fence)
            case .resent where hasSucceeded: return .hasSucceeded
            case .resent where record.phase != .ended: return .isDuplicate
            case .redelivered where record.receipts[digest].map({ now - $0 < Receipt.lifetime * 1000 }) == true:
                guard .milliseconds(now - record.receipts[digest, default: 0]) >= Receipt.confirmationTime else {
                    return .isBusy
                }
                stored?.receipts[digest] = now
                return .isDuplicate
            case .new, .redelivered, .resent: record.receipts[digest] = now
            }
            if !resumes, record.isInUse { return .isBusy }
            guard starts < request.mostStarts else { return .tooManyStarts(starts + 1) }
            if !resumes, record.phase == .queued { record.queuedCopies.insert(record.fence) }
            (record.phase, record.request, record.isIDReused) = (.held, request, hasSucceeded)
            (record.fence, record.starts, record.expiry) = (record.fence + 1, starts + 1, now + milliseconds)
            record.hasStoredSuccess = false
            stored = record
            return .taken(fence: record.fence, starts: record.starts, isIDReused: hasSucceeded)
        }
    }

    func confirm(_ lease: Lease, of message: MessageIdentity) async throws {
        try await change(lease) { record, _, _ in record?.receipts[message.digest] = nil }
    }

    func renew(_ lease: Lease) async throws -> Lease.Renewal {
        try await change(lease) { record, _, now in
            guard let isHeld = record?.isHeld(by: lease) else { return .unknown }
            if isHeld { record?.expiry = now + milliseconds }
            return isHeld ? .renewed : .lost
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
                expiry: now + milliseconds,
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
        try await change(lease) { record, _, _ in if record?.isHeld(by: lease) == true { record?.phase = .ended } }
    }

    func claim(_ lease: Lease, counts: Bool) async throws -> Lease.Claim {
        try await change(lease) { record, _, now in
            record?.isHeld(by: lease) == true ? move(&record, counts: counts, now) : .nothing
        }
    }

    func claimLapsed(_ lease: Lease) async throws -> Lease.Claim {
        try await change(lease) { record, _, now in
            guard let expiry = record?.expiry, record?.isInUse == true else { return .nothing }
            return expiry > now ? .notLapsed(expiry: expiry) : move(&record, counts: true, now)
        }
    }

    private func move(_ stored: inout Record?, counts: Bool, _ now: Int) -> Lease.Claim {
        guard var record = stored else { return .nothing }
        (record.phase, record.fence, record.expiry) = (.moving, record.fence + 1, now + milliseconds)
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

    func postpone(_ lease: Lease, until expiry: Int) async throws {}

    func unlist(_ lease: Lease) async throws {}
}

extension MemoryResults.State {
    /// The leases that hold a message.
    package var leasesInUse: [String] { leases.filter(\.value.isInUse).keys.sorted() }
}
