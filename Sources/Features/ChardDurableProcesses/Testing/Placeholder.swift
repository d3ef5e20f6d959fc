import CeleryProtocol
import OrderedCollections

/// The results of a dry run. Each has the keys that the definition reads from it, with strings such as
/// `<charge.result.receipt>` as values.
enum Placeholder {
    static func result(of job: Job, in definition: ProcessDefinition) -> CeleryValue {
        func keys(_ paths: [TemplatePath], below prefix: [String]) -> [[String]] {
            paths.map { [$0.root] + $0.keys }.filter { $0.starts(with: prefix) }.map { Array($0[prefix.count...]) }
        }
        let prefix = [job.step, "result"] + (job.item.map { ["\($0)"] } ?? [])
        var wanted = keys(definition.output?.paths ?? [], below: prefix)
        for step in definition.steps {
            let later = (step.undo?.paths ?? []) + (step.loop?.until.paths ?? [])
            wanted += keys(step.paths + later, below: prefix)
            if step.name == job.step { wanted += keys(later, below: ["result"]) }
            // A fan-out needs a list, whose item has the keys that the step reads.
            for list in keys(step.each?.list.paths ?? [], below: prefix) {
                wanted += ([[]] + keys(step.paths + later, below: ["item"])).map { list + ["0"] + $0 }
            }
        }
        return value(wanted.map { $0[...] }, prefix.joined(separator: "."))
    }

    private static func value(_ paths: [ArraySlice<String>], _ name: String) -> CeleryValue {
        let groups = OrderedDictionary(grouping: paths.filter { !$0.isEmpty }) { $0[$0.startIndex] }
        func below(_ key: String) -> CeleryValue {
            value(groups[key, default: []].map { $0.dropFirst() }, "\(name).\(key)")
        }
        guard !groups.isEmpty else { return .string("<\(name)>") }
        let indexes = groups.keys.compactMap { Int($0) }.filter((0..<100).contains)
        if indexes.count == groups.count, let last = indexes.max() { return .array((0...last).map { below("\($0)") }) }
        return .map(CeleryMap(uniqueKeysWithValues: groups.keys.map { ($0, below($0)) }))
    }
}
