import CeleryProtocol
import OrderedCollections

/// Steps with `repeat`.
extension ProcessMachine {
    /// Decides, after the last step of a loop has succeeded, whether another round follows.
    mutating func endRound(of step: StepDefinition) {
        guard let loop = step.loop, let known = state.steps[step.name] else { return }
        let result = result(of: known)
        do throws(TemplateError) {
            if try isTrue(loop.until, in: Scope(Job(step.name), result: result)) { return }
        } catch {
            return failLoop(step, "repeat: \(error)", type: ErrorType.expression)
        }
        guard known.job.round < loop.limit else {
            let rounds = known.job.round == 1 ? "1 round" : "\(known.job.round) rounds"
            return failLoop(step, "the condition of repeat is still false after \(rounds)", type: ErrorType.loopLimit)
        }
        let body = definition.graph.bodies[step.name] ?? []
        let steps = definition.steps.filter { body.contains($0.name) }
        // All of them are pinned before the first is reset.
        pin(steps.map(\.name))
        // A round that waits for nothing must not run thousands of times in one transition.
        let delay = step.isCall || step.isApproval ? loop.every : max(1, loop.every)
        for one in steps {
            retire(state.jobs(of: one.name), as: .kept)
            let until = delay == 0 || one.after.contains(where: body.contains) ? nil : now + delay
            let note = one.name == step.name ? nil : ProcessEvent.Note.restart
            record(ProcessEvent(.reset, Job(one.name), until: until, text: note, value: true))
        }
        record(ProcessEvent(.repeated, Job(step.name), call: known.job.round + 1, value: result))
    }

    /// The step fails although its last round has taken effect.
    private mutating func failLoop(_ step: StepDefinition, _ error: String, type: ErrorType) {
        pin([step.name])
        retire(state.jobs(of: step.name), as: .kept)
        record(ProcessEvent(.reset, Job(step.name), value: true))
        fail(Job(step.name), error, type: type, isFinal: true)
    }
}
