import CeleryProtocol

/// Holds the tasks that are paused by name or by argument. A paused queue needs no gate, because it is not consumed.
struct PauseGate: Gate {
    let flow: FlowState
    let keys: FlowKeys
    let clock: any EngineClock

    func applies(to run: TaskRun) -> Bool { run.holds != nil && !flow.overrides.pauses.isEmpty }

    func check(_ run: TaskRun) async throws -> Verdict {
        let overrides = flow.overrides
        let arguments = overrides.pauses.allSatisfy(\.arguments.isEmpty) ? .none : try await keys.arguments(of: run)
        let pause = overrides.pause(of: run.message.task, in: run.delivery.lane.queue.name, at: clock.wallTime) {
            arguments
        }
        return pause.map { .wait(.inLine(Needs(.pause($0.id)))) } ?? .pass
    }
}
