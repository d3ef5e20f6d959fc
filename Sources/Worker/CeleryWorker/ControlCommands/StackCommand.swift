import CeleryProtocol
import ChardIO
import OrderedCollections

/// `stack`: where the running tasks are, the longest running first. Celery's workers do not have it.
struct StackCommand: WaitingControlCommand {
    static let names = ["stack"]

    private static let maxStacks = 200

    /// The tasks to report; all if there are none.
    var ids: CeleryValue?

    func answer(to request: ControlRequest, on core: WorkerCore) async -> CeleryValue {
        let wanted = Set(ids?.asList.compactMap(AgentID.text) ?? [])
        let now = MonotonicTime.now
        let runs = core.runs.running.all.filter { wanted.isEmpty || wanted.contains($0.message.id) }
            .map { (run: $0, elapsed: $0.elapsed(at: now)) }.sorted { $0.elapsed > $1.elapsed }
        let searches = runs.prefix(Self.maxStacks).map { run, _ in Task { await run.stack() } }
        let omitted = TaskStack(note: "A reply has at most \(Self.maxStacks) stacks. Ask for this task by its ID.")
        var source = SourceLines()
        var entries: [CeleryValue] = []
        for (index, (run, elapsed)) in runs.enumerated() {
            let stack = index < searches.count ? source.added(to: await searches[index].value) : omitted
            let entry: CeleryMap = [
                "id": .string(run.message.id), "name": .string(run.message.name),
                "runtime": .double(Double(elapsed / 1_000_000) / 1000),
            ]
            entries.append(.map(entry.merging(stack.fields(keys: core.configuration.encryption.keys)) { $1 }))
        }
        return .array(entries)
    }
}
