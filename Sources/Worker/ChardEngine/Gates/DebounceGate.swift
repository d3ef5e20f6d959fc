import CeleryProtocol
import ChardIO
import OrderedCollections
import Synchronization

/// Lets only the last task of a burst run.
struct DebounceGate: Gate {
    /// A waiting message's place in the burst that it has joined.
    struct Membership: Equatable {
        var round: Int
        /// The message's name among the members of the burst.
        var name: String

        var headerValue: CeleryValue { .string("\(round) \(name)") }
    }

    /// The round of a message that has not joined a burst yet.
    private static let noRound = 0
    /// The header with a message's ``Membership``. Its value is `ROUND MEMBER`, or `true` in format 2.
    static let header = "x-chard-burst"

    let flow: FlowState
    let keys: FlowKeys
    let followers: DuplicateResults
    let revocations: Revocations
    let tokens: MessageTokens
    let clock: any EngineClock

    func applies(to run: TaskRun) -> Bool {
        run.holds?.rules.debounce != nil && run.message.retries == 0 && !run.state.withLock(\.passed.isDebounced)
    }

    func check(_ run: TaskRun) async throws -> Verdict {
        guard let store = flow.store, let rule = run.holds?.rules.debounce else { return .pass }
        guard let key = try await keys.burst(of: run) else { return .pass }
        // A copy would displace the tasks of a later burst, and then not run for them.
        if let verdict = await tokens.verdictIfCopy(run) { return verdict }

        let member = member(for: run)
        // A task that would expire while it waits must not displace those before it.
        if member.round == Self.noRound, wouldExpire(run.message, under: rule) {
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
            // It may have to wait in memory, where it would otherwise come back as a new member.
            run.state.withLock { $0.passed.membership = Membership(round: round, name: member.name) }
            return .wait(.inBroker(time))
        case .after(let other):
            let original = BurstMember.taskID(of: other)
            let ignoresResult = other.hasSuffix(BurstMember.silentSuffix)
            return try await followers.follow(original, ignoringResult: ignoresResult, with: run, mayRun: false)
                ?? .pass
        }
    }

    /// Describes a run as a member of its burst.
    private func member(for run: TaskRun) -> BurstMember {
        let id = run.message.id
        var suffix = TaskID.isUnique(id) ? run.identity.digestText : TaskID.make()
        if run.ignoresResult { suffix += BurstMember.silentSuffix }
        let membership = Self.membership(of: run)
        let delivery = run.delivery
        return BurstMember(
            name: membership?.name ?? "\(id)\t\(suffix)",
            round: membership?.round ?? Self.noRound,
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
    static func membership(of run: TaskRun) -> Membership? {
        if let joinedHere = run.state.withLock(\.passed.membership) { return joinedHere }
        let message = run.message
        guard let value = message.header(header) else { return nil }
        // In format 2, a burst has one round, and its members are named by their task IDs.
        guard let text = value.stringValue else { return Membership(round: 1, name: message.id) }

        let parts = text.split(ascii: " ", maxSplits: 1)
        guard parts.count == 2, let round = Int(parts[0]) else { return nil }
        let name = String(parts[1])
        return BurstMember.taskID(of: name) == message.id ? Membership(round: round, name: name) : nil
    }
}
