/// What follows from the steps' dependencies: their order, their branches and their loops.
///
/// It accepts any steps. `DefinitionCheck` reports those that make no sense.
struct StepGraph: Sendable, Hashable {
    /// The branch of a `catch` in which the step has not failed.
    static let success = ""

    let places: [String: Int]
    /// For each step, the indexes of the steps in its `after`.
    let dependencies: [[Int]]
    /// Indexes in topological order. Steps in a cycle, and those after them, are missing.
    private(set) var order: [Int] = []
    /// For each candidate, its `first` step.
    private(set) var races: [String: String] = [:]
    /// For each step, by `first` step or step with `catch`, the branches of which one must be taken.
    private(set) var branches: [String: [String: Set<String>]] = [:]
    /// For each step with `repeat`, the steps of its loop.
    private(set) var bodies: [String: Set<String>] = [:]
    private var ancestors: [String: Set<String>] = [:]

    init(_ steps: [StepDefinition]) {
        let places = Dictionary(steps.enumerated().map { ($1.name, $0) }) { first, _ in first }
        self.places = places
        dependencies = steps.map { $0.after.compactMap { places[$0] } }
        for step in steps {
            for name in step.candidates { races[name] = step.name }
        }
        sort()
        for place in order {
            ancestors[steps[place].name] = dependencies[place].reduce(into: []) {
                $0.formUnion(ancestors(of: steps[$1].name))
                $0.insert(steps[$1].name)
            }
            if !steps[place].isFinally { findBranches(of: place, steps) }
        }
        for step in steps where step.loop != nil { bodies[step.name] = body(of: step, steps) }
    }

    /// All steps that must end before this one.
    func ancestors(of name: String) -> Set<String> { ancestors[name] ?? [] }

    /// The last step of the innermost loop around a step.
    func loop(around name: String) -> String? {
        bodies[name] != nil ? name : bodies.first { $0.value.contains(name) }?.key
    }

    /// Keeps the order of the file where the dependencies allow it.
    private mutating func sort() {
        var isPlaced = [Bool](repeating: false, count: dependencies.count)
        var before = -1
        while order.count != before {
            before = order.count
            for place in dependencies.indices
            where !isPlaced[place] && dependencies[place].allSatisfy({ isPlaced[$0] }) {
                isPlaced[place] = true
                order.append(place)
            }
        }
    }

    private mutating func findBranches(of place: Int, _ steps: [StepDefinition]) {
        let step = steps[place]
        let before = dependencies[place].map { steps[$0] }
        var found: [String: Set<String>] = [:]
        for other in before where !step.observed.contains(other.name) {
            found.merge(branches[other.name] ?? [:]) { $0.union($1) }
            if let race = races[other.name] { found[race, default: []].insert(other.name) }
            if !other.catches.isEmpty { found[other.name, default: []].insert(Self.success) }
        }
        for other in before where other.catches.contains(where: { $0.step == step.name }) {
            found[other.name] = [step.name]
        }
        // A step after all branches has joined them.
        found = found.filter { choice, taken in
            guard let choice = places[choice].map({ steps[$0] }) else { return false }
            let all = choice.candidates.isEmpty ? [Self.success] + choice.catches.map(\.step) : choice.candidates
            return !taken.isSuperset(of: all)
        }
        if !found.isEmpty { branches[step.name] = found }
    }

    private func body(of last: StepDefinition, _ steps: [StepDefinition]) -> Set<String> {
        let from = last.loop?.from ?? last.name
        var body = ancestors(of: last.name).filter { $0 == from || ancestors(of: $0).contains(from) }
        body.insert(last.name)
        return body.union(steps.filter { body.contains($0.name) }.flatMap(\.candidates))
    }
}
