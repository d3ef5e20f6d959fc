import CeleryProtocol
import OrderedCollections

@testable import ChardDurableProcesses

extension RandomWorld {
    /// The violated invariant, if any, once the run is idle.
    var complaint: String? {
        if let spinning { return "the timer of \(spinning) stays in the past" }
        for (id, process) in processes {
            let state = process.state
            guard state.status.isOver else { return "\(id) never ends: it is \(state.status)" }
            let stored = process.events.compactMap { event, time in
                ProcessEvent(json: event.json).map { (event: $0, time: time) }
            }
            guard ProcessState(replaying: stored) == state, ProcessState(json: state.json) == state else {
                return "the events or the snapshot of \(id) give another state"
            }
            if state.steps.count > 0, process.definition["last"] != nil,
                ![.done, .skipped].contains(state[Job("last")].status)
            {
                return "finally has not run in \(id)"
            }
        }
        for (name, count) in signals {
            let events = processes[Self.root]?.events.map(\.event) ?? []
            if events.count(where: { $0.request?.hasPrefix("\(name) ") == true }) > count {
                return "a signal \(name) has counted twice"
            }
        }
        let wanted = effects(of: Self.root)
        guard wanted != ledger else { return nil }
        return "in effect but not wanted: \(ledger.subtracting(wanted)); missing: \(wanted.subtracting(ledger))"
    }

    /// What a completed process says it has done.
    private func effects(of id: String) -> Set<String> {
        guard let process = processes[id], process.state.status == .completed else { return [] }
        let state = process.state
        let jobs =
            process.definition.steps.filter(\.canBeUndone).flatMap { state.jobs(of: $0.name) } + state.formerJobs.keys
        return jobs.filter { state[$0].status == .done }.reduce(into: []) { found, job in
            guard let result = state[job].result.stringValue else { return }
            found.formUnion(process.definition[job.step]?.isProcess == true ? effects(of: result) : [result])
        }
    }
}
