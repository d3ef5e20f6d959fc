import CeleryProtocol
import ChardIO
import OrderedCollections
import Synchronization

/// Lets only the last task of a burst run.
struct DebounceGate: Gate {
    /// The burst that a waiting message has joined: `ROUND MEMBER`, or `true` in format 2.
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
        let id = run.message.id
        let delivery = run.delivery
        var suffix = TaskID.isUnique(id) ? run.identity.digestText : TaskID.make()
        if run.ignoresResult { suffix += BurstMember.silentSuffix }
        let (round, name) = Self.membership(of: run.message) ?? (0, "\(id)\t\(suffix)")
        let channel = "\(flow.worker) \(delivery.epoch) \(delivery.frame.channel)"
        let member = BurstMember(name: name, round: round, channel: channel, place: delivery.frame.deliveryTag)
        // A task that would expire while it waits must not displace those before it.
        if round == 0, rule.atMost == nil, let expires = run.message.expires,
            expires.microsecondsSince1970 < clock.wallTime + rule.wait.nanoseconds / 1000
        {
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
            return .wait(.inBroker(time, headers: [Self.header: .string("\(round) \(name)")]))
        case .after(let other):
            let original = BurstMember.taskID(of: other)
            let isSilent = other.hasSuffix(BurstMember.silentSuffix)
            return try await followers.follow(original, ignoringResult: isSilent, run, mayRun: false) ?? .pass
        }
    }

    /// Nil for a message that has not joined a burst. A header that a task has passed on to another task does not count.
    static func membership(of message: TaskMessage) -> (round: Int, name: String)? {
        guard let value = message.header(header) else { return nil }
        guard let parts = value.stringValue?.split(separator: " ", maxSplits: 1) else { return (1, message.id) }
        guard parts.count == 2, let round = Int(parts[0]), BurstMember.taskID(of: String(parts[1])) == message.id else {
            return nil
        }
        return (round, String(parts[1]))
    }
}
