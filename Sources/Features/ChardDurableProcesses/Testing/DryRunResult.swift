import CeleryProtocol
import OrderedCollections

/// Makes up the result of a job in a dry run, where no task runs.
///
/// The result has the keys that the definition reads from it, so that the later steps can be evaluated. Its values are
/// strings that name their own path, such as `<charge.result.receipt>`.
enum DryRunResult {
    /// The keys that lead from a value to one of its parts.
    private typealias Keys = [String]

    /// A number in this range is taken for the index of a list, and any other for the key of a map.
    private static let listIndexes = 0..<100

    static func make(for job: Job, in definition: ProcessDefinition) -> CeleryValue {
        var resultPath = [job.step, "result"]
        if let item = job.item { resultPath.append("\(item)") }

        var usedPaths = keyPaths(in: definition.output?.paths ?? [], below: resultPath)
        for step in definition.steps {
            usedPaths += keyPaths(readBy: step, below: resultPath, isOwnStep: step.name == job.step)
        }
        return value(named: resultPath.joined(separator: "."), containing: usedPaths)
    }

    /// The parts of the result at `resultPath` that a step reads.
    ///
    /// - Parameter isOwnStep: Whether it is the step's own result, which its `undo` and `repeat` call `result`.
    private static func keyPaths(readBy step: StepDefinition, below resultPath: Keys, isOwnStep: Bool) -> [Keys] {
        let undoAndLoopPaths = (step.undo?.paths ?? []) + (step.loop?.until.paths ?? [])
        let references = step.paths + undoAndLoopPaths

        var usedPaths = keyPaths(in: references, below: resultPath)
        if isOwnStep { usedPaths += keyPaths(in: undoAndLoopPaths, below: ["result"]) }

        // `each` needs a list. It gets one item, with the keys that the step reads from `item`.
        let itemPaths = keyPaths(in: references, below: ["item"])
        for listPath in keyPaths(in: step.each?.list.paths ?? [], below: resultPath) {
            let firstItem = listPath + ["0"]
            usedPaths.append(firstItem)
            usedPaths += itemPaths.map { firstItem + $0 }
        }
        return usedPaths
    }

    /// The keys after `prefix` in each reference that starts with it.
    private static func keyPaths(in references: [TemplatePath], below prefix: Keys) -> [Keys] {
        references.compactMap { reference in
            let keys = [reference.root] + reference.keys
            return keys.starts(with: prefix) ? Array(keys.dropFirst(prefix.count)) : nil
        }
    }

    /// A value that has all of these paths: a list if their first keys are indexes, a map if there are other keys, and
    /// otherwise the string `<name>`.
    private static func value(named name: String, containing paths: [Keys]) -> CeleryValue {
        var pathsByKey: OrderedDictionary<String, [Keys]> = [:]
        for path in paths {
            guard let key = path.first else { continue }
            pathsByKey[key, default: []].append(Array(path.dropFirst()))
        }
        guard !pathsByKey.isEmpty else { return .string("<\(name)>") }

        func part(_ key: String) -> CeleryValue {
            value(named: "\(name).\(key)", containing: pathsByKey[key] ?? [])
        }

        let indexes = pathsByKey.keys.compactMap { Int($0) }.filter(listIndexes.contains)
        if indexes.count == pathsByKey.count, let lastIndex = indexes.max() {
            return .array((0...lastIndex).map { part("\($0)") })
        }
        return .map(CeleryMap(uniqueKeysWithValues: pathsByKey.keys.map { ($0, part($0)) }))
    }
}
