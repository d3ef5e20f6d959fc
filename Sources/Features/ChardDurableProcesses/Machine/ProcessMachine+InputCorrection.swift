import CeleryProtocol
import OrderedCollections

/// New input that an operator gives with a `retry`.
extension ProcessMachine {
    /// The input of a process after an operator has replaced some of its values.
    struct InputCorrection {
        /// The whole input, which the definition has checked.
        let input: CeleryMap
        /// The names of the inputs whose values differ from the current ones.
        let changedNames: Set<String>

        var changesInput: Bool { !changedNames.isEmpty }

        /// Whether a reference has another value after the correction.
        func affects(_ path: TemplatePath) -> Bool {
            guard path.root == "input" else { return false }
            // A path without keys refers to the whole input.
            guard let name = path.keys.first else { return changesInput }
            return changedNames.contains(name)
        }
    }

    /// The correction that replaces these values of the process's input.
    ///
    /// - Throws: If the definition does not accept the resulting input.
    func correction(replacing values: CeleryMap) throws(ProcessRefusal) -> InputCorrection {
        let current = input.mapValue ?? [:]
        let corrected: CeleryMap
        do {
            corrected = try definition.checked(current.merging(values) { _, new in new })
        } catch {
            throw refusal(error.description)
        }
        let changedNames = corrected.keys.filter { current[$0] != corrected[$0] }
        return InputCorrection(input: corrected, changedNames: Set(changedNames))
    }

    /// Rejects new input that contradicts what a stuck process has done, and has not compensated.
    func ensureNothingDepends(on correction: InputCorrection) throws(ProcessRefusal) {
        var corrected = self
        corrected.record(ProcessEvent(.corrected, value: .map(correction.input)))
        let advice = "Cancel the process to compensate it, and then retry with the new input"

        for step in definition.steps {
            let keptCount = state.jobs(of: step.name).count { state[$0].isKept }
            guard step.isCall, keptCount > 0 else { continue }

            // A subprocess may contain an approval, which must not be bypassed.
            if step.isProcess, step.workPaths.contains(where: correction.affects) {
                throw refusal("the subprocess of step \(step.name) had the old input. \(advice)")
            }

            guard step.iteratesOverInput, let newList = try? corrected.evaluatedList(of: step) else { continue }
            let remainingCount = origins(of: newList, in: step).count { $0 != nil }
            if remainingCount < keptCount {
                throw refusal("the new input removes items of step \(step.name) that have run. \(advice)")
            }
        }
    }
}

extension StepDefinition {
    /// Whether the list of `each` refers to the input of the process.
    var iteratesOverInput: Bool {
        guard let fanOut = self.each else { return false }
        return fanOut.list.paths.contains { $0.root == "input" }
    }
}
