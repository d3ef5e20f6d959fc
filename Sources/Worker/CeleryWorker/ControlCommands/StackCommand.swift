import CeleryProtocol
import ChardIO
import OrderedCollections

/// `stack`: reports the stacks of the running tasks, the longest running first. Celery's workers do not have this
/// command.
struct StackCommand: WaitingControlCommand {
    static let names = ["stack"]

    private static let maxStacks = 200

    /// The IDs of the tasks to report. Without any, all running tasks are reported.
    var ids: CeleryValue?

    func answer(to request: ControlRequest, on core: WorkerCore) async -> CeleryValue {
        let wanted = Set(ids?.asList.compactMap(AgentID.text) ?? [])
        let now = MonotonicTime.now
        let selected = core.runs.running.all.filter { wanted.isEmpty || wanted.contains($0.message.id) }
        let runs = selected.map { (run: $0, elapsed: $0.elapsed(at: now)) }.sorted { $0.elapsed > $1.elapsed }
        // The stacks are requested at the same time, because each may take until its timeout.
        let searches = runs.prefix(Self.maxStacks).map { run, _ in Task { await run.stack() } }

        let omitted = TaskStack(note: "A reply has at most \(Self.maxStacks) stacks. Ask for this task by its ID.")
        var source = SourceLines()
        var entries: [CeleryValue] = []
        for (index, (run, elapsed)) in runs.enumerated() {
            let stack = index < searches.count ? source.added(to: await searches[index].value) : omitted
            let entry: CeleryMap = [
                "id": .string(run.message.id),
                "name": .string(run.message.name),
                "runtime": .double(Double(elapsed / 1_000_000) / 1000),
            ]
            entries.append(.map(entry.merging(stack.fields(keys: core.configuration.encryption.keys)) { $1 }))
        }
        return .array(entries)
    }
}
