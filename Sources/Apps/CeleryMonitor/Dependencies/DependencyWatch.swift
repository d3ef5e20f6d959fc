import CeleryWorker
import ChardAlerts
import ChardMonitorModel
import Synchronization

/// Checks every dependency in the background, each in its own loop, and keeps the results.
final class DependencyWatch: Sendable {
    /// A check that takes longer has failed.
    static let timeout = Duration.seconds(3)
    /// The timeout of each call within a check. It is shorter than `timeout`, so that the reason shown is the client's
    /// own.
    static let callTimeout = Duration.milliseconds(2500)
    /// The delays between two checks of a healthy dependency, of one with a problem, and of one in doubt or local.
    private static let healthyInterval = Duration.seconds(5)
    private static let problemInterval = Duration.seconds(2)
    private static let urgentInterval = Duration.seconds(1)

    private let dependencies: [Dependency]
    private let state: Mutex<[DependencyStatus]>
    /// At most one check of a dependency runs at a time.
    private let running: [Remembered<DependencyCondition>]
    private let changes: ChangeHub
    private let clock: any EngineClock

    init(_ dependencies: [Dependency], changes: ChangeHub, clock: any EngineClock = SystemClock()) {
        self.clock = clock
        self.dependencies = dependencies
        self.changes = changes
        state = Mutex(dependencies.map(DependencyStatus.init))
        running = dependencies.map { _ in Remembered() }
    }

    /// - Parameter further: See `Dependencies.all`.
    convenience init(_ monitor: Monitor, further: [Dependency]?) {
        self.init(
            Dependencies.all(of: monitor, further: further),
            changes: monitor.changes,
            clock: monitor.celery.clock
        )
    }

    /// The status of each dependency in use, with causes before their effects.
    var all: [DependencyStatus] { DependencyStatus.shown(state.withLock { $0 }, now: clock.seconds) }

    /// Whether the dependency is known not to respond.
    func isDown(_ id: Dependency.ID) -> Bool {
        state.withLock { $0.contains { $0.dependency.id == id && $0.condition.state == .unreachable } }
    }

    func server(_ id: Dependency.ID) -> Dependency.Server? { dependencies.first { $0.id == id }?.server }

    /// Checks a dependency now, and returns whether it responded in time.
    func responds(_ id: Dependency.ID, within limit: Duration) async -> Bool {
        guard let index = dependencies.firstIndex(where: { $0.id == id }) else { return false }
        return (try? await within(limit) { await self.check(at: index).state != .unreachable }) ?? false
    }

    /// Runs until it is cancelled.
    func run() async {
        await withDiscardingTaskGroup { group in
            for index in dependencies.indices {
                group.addTask {
                    while !Task.isCancelled {
                        // A shutdown must not wait for a server that hangs.
                        _ = try? await within(Self.timeout * 2) { await self.check(at: index) }
                        try? await self.clock.sleep(for: self.delayAfterCheck(at: index))
                    }
                }
            }
        }
    }

    /// A dependency with a problem is checked sooner, to confirm the problem or to notice its end.
    private func delayAfterCheck(at index: Int) -> Duration {
        let status = state.withLock { $0[index] }
        if status.isInDoubt || status.dependency.isLocal { return Self.urgentInterval }
        return [.ok, .unused].contains(status.condition.state) ? Self.healthyInterval : Self.problemInterval
    }

    private func check(at index: Int) async -> DependencyCondition {
        let condition = try? await running[index].value(age: .zero) {
            let condition = await Self.condition(of: self.dependencies[index])
            self.record(condition, at: index)
            return condition
        }
        return condition ?? .unknown("The check was cancelled.")
    }

    private func record(_ condition: DependencyCondition, at index: Int) {
        let isChanged = state.withLock { state in
            let before = state[index].condition
            state[index].record(condition, now: clock.seconds)
            return state[index].condition != before
        }
        if isChanged { changes.announce(.dependencies) }
    }

    private static func condition(of dependency: Dependency) async -> DependencyCondition {
        do {
            return try await within(timeout, dependency.check)
        } catch {
            let reason = DependencyCondition.reason(error)
            guard let server = dependency.server else { return .unknown("The check failed. \(reason)") }
            return .unreachable("\(server.subject) is not responding.", advice: "\(server.advice) \(reason)")
        }
    }
}
