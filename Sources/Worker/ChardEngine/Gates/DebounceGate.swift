import CeleryProtocol
import ChardIO
import OrderedCollections
import Synchronization

/// Lets only the last task of a burst run.
struct DebounceGate: Gate {
    /// The header that names the burst that a waiting message has joined. Its value is `ROUND MEMBER`, or `true` in
    /// format 2.
    private static let header = "x-chard-burst"

    let flow: FlowState
    let keys: FlowKeys
    let followers: DuplicateResults
    let revocations: Revocations
    let token: TokenGate
    let clock: any EngineClock

    func applies(to run: TaskRun) -> Bool {
        run.holds?.rules.debounce != nil && run.message.retries == 0 && !run.state.withLock(\.passed.isDebounced)
    }

    func check(_ run: TaskRun) async throws -> Verdict {
        guard let store = flow.store, let rule = run.holds?.rules.debounce, let key = try await keys.burst(of: run)
        else { return .pass }
        // A copy would displace the tasks of a later burst, and then not run for them.
        if let verdict = await token.verdictIfCopy(run) { return verdict }

        let member = member(for: run)
        // A task that would expire while it waits must not displace those before it.
        if member.round == 0, wouldExpire(run.message, under: rule) {
            return .refuse(.expired(run.message, ignoresResult: run.ignoresResult))
        }

        var turn = try await store.burst(key, member, rule)
        if case .after(let other) = turn, revocations.contains(BurstMember.taskID(of: other)) {
            _ = try await store.leaveBurst(key, member: other)
            turn = try await store.burst(key, member, rule)
        }
        switch turn {
        case .run: return .pass
        case .wait(let time, let round):
            return .wait(.inBroker(time, headers: [Self.header: .string("\(round) \(member.name)")]))
        case .after(let other):
            let original = BurstMember.taskID(of: other)
            let ignoresResult = other.hasSuffix(BurstMember.silentSuffix)
            return try await followers.follow(original, ignoringResult: ignoresResult, run, mayRun: false) ?? .pass
        }
    }

    /// Describes a run as a member of its burst. The round is 0 for a message that has not joined one yet.
    private func member(for run: TaskRun) -> BurstMember {
        let id = run.message.id
        var suffix = TaskID.isUnique(id) ? run.identity.digestText : TaskID.make()
        if run.ignoresResult { suffix += BurstMember.silentSuffix }
        let membership = Self.membership(of: run.message)
        let delivery = run.delivery
        return BurstMember(
            name: membership?.name ?? "\(id)\t\(suffix)",
            round: membership?.round ?? 0,
            channel: "\(flow.worker) \(delivery.epoch) \(delivery.frame.channel)",
            place: delivery.frame.deliveryTag
        )
    }

    /// Whether a message expires before the end of its wait.
    private func wouldExpire(_ message: TaskMessage, under rule: Debounce) -> Bool {
        guard rule.atMost == nil, let expires = message.expires else { return false }
        return expires.microsecondsSince1970 < clock.wallTime + rule.wait.nanoseconds / 1000
    }

    /// The burst that a message has joined, or nil if it has joined none. A header that a task has passed on to another
    /// task does not count.
    static func membership(of message: TaskMessage) -> (round: Int, name: String)? {
        guard let value = message.header(header) else { return nil }
        guard let parts = value.stringValue?.split(separator: " ", maxSplits: 1) else { return (1, message.id) }
        guard parts.count == 2, let round = Int(parts[0]), BurstMember.taskID(of: String(parts[1])) == message.id else {
            return nil
        }
        return (round, String(parts[1]))
    }
}
