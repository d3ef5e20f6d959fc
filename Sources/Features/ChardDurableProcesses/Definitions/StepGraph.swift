/// What follows from the steps' dependencies: their order, their branches and their loops.
///
/// It accepts any steps. `DefinitionCheck` reports those that make no sense.
struct StepGraph: Sendable, Hashable {
    /// The branch of a `catch` in which the step has not failed.
    static let success = ""

    /// The index of each step, by its name.
    let indexes: [String: Int]
    /// For each step, the indexes of the steps in its `after`.
    let dependencies: [[Int]]
    /// Indexes in topological order. Steps in a cycle, and those after them, are missing.
    private(set) var order: [Int] = []
    /// For each candidate, its `first` step.
    private(set) var races: [String: String] = [:]
    /// The branches that each step is on. The inner key is a `first` step or a step with `catch`, and the step runs
    /// only if one of the listed branches is taken there.
    private(set) var branches: [String: [String: Set<String>]] = [:]
    /// For each step with `repeat`, the steps of its loop.
    private(set) var bodies: [String: Set<String>] = [:]
    private var ancestors: [String: Set<String>] = [:]

    init(_ steps: [StepDefinition]) {
        let indexes = Dictionary(zip(steps.map(\.name), steps.indices)) { first, _ in first }
        self.indexes = indexes
        dependencies = steps.map { step in step.after.compactMap { indexes[$0] } }
        for step in steps {
            for name in step.candidates { races[name] = step.name }
        }

        sortTopologically()
        for index in order {
            var names: Set<String> = []
            for dependency in dependencies[index] {
                names.formUnion(ancestors(of: steps[dependency].name))
                names.insert(steps[dependency].name)
            }
            ancestors[steps[index].name] = names
            if !steps[index].isFinally { recordBranches(of: index, in: steps) }
        }
        for step in steps where step.loop != nil { bodies[step.name] = body(of: step, in: steps) }
    }

    /// All steps that must end before this one.
    func ancestors(of name: String) -> Set<String> { ancestors[name] ?? [] }

    /// The last step of the innermost loop around a step.
    func loop(around name: String) -> String? {
        if bodies[name] != nil { return name }
        return bodies.first { $0.value.contains(name) }?.key
    }

    /// Fills in `order`. It keeps the order of the file where the dependencies allow it.
    private mutating func sortTopologically() {
        var isSorted = [Bool](repeating: false, count: dependencies.count)
        var previousCount: Int
        repeat {
            previousCount = order.count
            for index in dependencies.indices where !isSorted[index] {
                guard dependencies[index].allSatisfy({ isSorted[$0] }) else { continue }
                isSorted[index] = true
                order.append(index)
            }
        } while order.count > previousCount
    }

    /// Fills in the branches of a step from those of its dependencies, which must be known already.
    private mutating func recordBranches(of index: Int, in steps: [StepDefinition]) {
        let step = steps[index]
        let predecessors = dependencies[index].map { steps[$0] }
        var stepBranches: [String: Set<String>] = [:]
        for other in predecessors where !step.observed.contains(other.name) {
            stepBranches.merge(branches[other.name] ?? [:]) { $0.union($1) }
            if let race = races[other.name] { stepBranches[race, default: []].insert(other.name) }
            if !other.catches.isEmpty { stepBranches[other.name, default: []].insert(Self.success) }
        }
        for other in predecessors where other.hasHandler(step.name) {
            stepBranches[other.name] = [step.name]
        }

        // A step that comes after all branches of a choice has joined them, and is on none of them.
        stepBranches = stepBranches.filter { choice, taken in
            guard let choice = indexes[choice].map({ steps[$0] }) else { return false }
            let all = choice.candidates.isEmpty ? [Self.success] + choice.catches.map(\.step) : choice.candidates
            return !taken.isSuperset(of: all)
        }
        if !stepBranches.isEmpty { branches[step.name] = stepBranches }
    }

    /// The steps of the loop that ends with `last`: those from its `from` on, and their candidates.
    private func body(of last: StepDefinition, in steps: [StepDefinition]) -> Set<String> {
        let from = last.loop?.from ?? last.name
        var body = ancestors(of: last.name).filter { $0 == from || ancestors(of: $0).contains(from) }
        body.insert(last.name)
        return body.union(steps.filter { body.contains($0.name) }.flatMap(\.candidates))
    }
}
