import CeleryProtocol
import OrderedCollections

/// Steps with `repeat`.
extension ProcessMachine {
    /// Decides, after the last step of a loop has succeeded, whether another round follows.
    mutating func endRound(of step: StepDefinition) {
        guard let loop = step.loop, let stepState = state.steps[step.name] else { return }
        let result = result(of: stepState)
        do throws(TemplateError) {
            if try isTrue(loop.until, in: Scope(Job(step.name), result: result)) { return }
        } catch {
            return failLoop(step, "repeat: \(error)", type: ErrorType.expression)
        }
        guard stepState.job.round < loop.limit else {
            let rounds = stepState.job.round == 1 ? "1 round" : "\(stepState.job.round) rounds"
            return failLoop(step, "the condition of repeat is still false after \(rounds)", type: ErrorType.loopLimit)
        }

        startNextRound(of: step, loop, round: stepState.job.round + 1, previousResult: result)
    }

    /// Resets the steps of a loop. Their effects so far become former jobs, so that they can still be compensated.
    private mutating func startNextRound(
        of step: StepDefinition,
        _ loop: StepDefinition.Loop,
        round: Int,
        previousResult: CeleryValue
    ) {
        let body = definition.graph.bodies[step.name] ?? []
        let steps = definition.steps.filter { body.contains($0.name) }
        // The values of all steps are pinned before the first step is reset.
        pin(steps.map(\.name))

        // A round that waits for nothing must not run thousands of times in one transition.
        let delay = step.isCall || step.isApproval ? loop.every : max(1, loop.every)
        for member in steps {
            retire(state.jobs(of: member.name), as: .kept)
            let startsRound = !member.after.contains(where: body.contains)
            let until = delay != 0 && startsRound ? now + delay : nil
            let note = member.name == step.name ? nil : ProcessEvent.Note.restart
            record(ProcessEvent(.reset, Job(member.name), until: until, text: note, value: true))
        }
        record(ProcessEvent(.repeated, Job(step.name), call: round, value: previousResult))
    }

    /// Fails the step, and keeps the effect of its last round for compensation.
    private mutating func failLoop(_ step: StepDefinition, _ error: String, type: ErrorType) {
        pin([step.name])
        retire(state.jobs(of: step.name), as: .kept)
        record(ProcessEvent(.reset, Job(step.name), value: true))
        fail(Job(step.name), error, type: type, isFinal: true)
    }
}
