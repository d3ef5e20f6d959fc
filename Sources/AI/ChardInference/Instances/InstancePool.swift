import ChardAIClients
import ChardHTTP
import Synchronization

/// The instances, and who gets the next call.
final class InstancePool: Sendable {
    private struct State {
        /// By the members' numbers.
        var outstanding: [Int]
        var turn = 0

        func choose(among numbers: [Int], preferred: Int?) -> Int? {
            let candidates = numbers.map { InstanceChoice.Candidate(number: $0, outstanding: outstanding[$0]) }
            return InstanceChoice.among(candidates, turn: turn, preferred: preferred)
        }
    }

    let members: [PoolMember]
    private let state: Mutex<State>

    init(_ members: [PoolMember]) {
        self.members = members
        state = Mutex(State(outstanding: Array(repeating: 0, count: members.count)))
    }

    /// An instance for one call; nil when none can take it.
    ///
    /// - Parameters:
    ///   - tried: The numbers of those that have failed at it.
    ///   - address: The preferred instance.
    func lease(_ model: String, tried: Set<Int>, preferring address: String? = nil) -> InstanceLease? {
        let preferred = members.first { $0.address == address }?.number
        let numbers = available(for: model).map(\.number).filter { !tried.contains($0) }
        return state.withLock { state in
            guard let number = state.choose(among: numbers, preferred: preferred) else { return nil }
            state.turn += 1
            state.outstanding[number] += 1
            return InstanceLease(member: members[number], pool: self)
        }
    }

    /// The instance at which a call has got its turn.
    func lease(_ member: PoolMember, with turn: CallTurn) -> InstanceLease {
        state.withLock { state in
            state.turn += 1
            state.outstanding[member.number] += 1
        }
        return InstanceLease(member: member, pool: self, turn: turn)
    }

    /// The instances that can take a call, beginning with the one that `lease` would choose.
    func candidates(for model: String, tried: Set<Int> = [], preferring address: String? = nil) -> [PoolMember] {
        let preferred = members.first { $0.address == address }?.number
        let usable = available(for: model).filter { !tried.contains($0.number) }
        let best = state.withLock { $0.choose(among: usable.map(\.number), preferred: preferred) }
        return usable.filter { $0.number == best } + usable.filter { $0.number != best }
    }

    func release(_ member: PoolMember) {
        state.withLock { $0.outstanding[member.number] -= 1 }
    }

    /// The instances that may have the model, and can be asked for it now.
    func available(for model: String) -> [PoolMember] {
        members.filter { $0.list.has(model) != false && $0.outage(for: model) == nil }
    }

    /// The outages of all instances, because one that is down may return with the model.
    func outages(for model: String) -> [ServerOutage] { members.compactMap { $0.outage(for: model) } }

    /// Checks all instances at once; see ``PoolMember/check(ifOlderThan:)``.
    func check(ifOlderThan age: Duration = .zero) async {
        await withTaskGroup(of: Void.self) { group in
            for member in members { group.addTask { await member.check(ifOlderThan: age) } }
        }
    }

    /// Checks the instances periodically, until the task is cancelled.
    func watch(every interval: Duration) async {
        repeat {
            await check()
        } while (try? await Task.sleep(for: interval)) != nil
    }
}
