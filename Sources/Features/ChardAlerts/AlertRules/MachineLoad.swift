import CeleryProtocol
import ChardMonitorModel
import OrderedCollections

/// How busy the machine of a worker is, as far as it tells.
///
/// Chard's workers tell their machine's processors and memory in `inspect stats` (`chard.machine`); heartbeats have the
/// load average. Python's workers tell neither processors nor memory, so nothing is measured for them.
struct MachineLoad: Sendable, Hashable {
    /// The load average of one minute divided by the processors, in percent; above 100 processes wait.
    var load: Double?
    /// Memory that is not available, in percent; of the control group where it is limited.
    var memory: Double?
    /// Equal for workers that share the cores, or the memory.
    private var cores: String
    private var memoryPool: String

    init(_ worker: WorkerStatus, _ report: WorkerReport?) {
        let machine = report?.stats?["chard"]?["machine"]
        cores = machine?["id"]?.stringValue ?? worker.name
        memoryPool = cores
        guard let machine else { return }
        if machine["memory_limited"] == true {
            memoryPool += " \(worker.name.drop { $0 != "@" }) \(machine["memory_total"]?.intValue ?? 0)"
        }
        if let processors = machine["processors"]?.doubleValue, processors >= 1, let load = worker.load.first,
            load.isFinite, load >= 0
        {
            self.load = min(load / processors * 100, 1e6)
        }
        if let total = machine["memory_total"]?.doubleValue, total > 0,
            let available = machine["memory_available"]?.doubleValue, (0...total).contains(available)
        {
            memory = (total - available) / total * 100
        }
    }

    /// The online workers that share a machine's cores, and its load.
    static func loads(_ inputs: AlertInputs) -> [(workers: [String], value: Double)] {
        shared(inputs, \.load, by: \.cores)
    }

    /// The online workers that share the memory of a machine or a container, and its use.
    static func memories(_ inputs: AlertInputs) -> [(workers: [String], value: Double)] {
        shared(inputs, \.memory, by: \.memoryPool)
    }

    private static func shared(
        _ inputs: AlertInputs,
        _ value: KeyPath<MachineLoad, Double?>,
        by resource: KeyPath<MachineLoad, String>
    ) -> [(workers: [String], value: Double)] {
        let all = inputs.workers.filter(\.isAlive).map { (name: $0.name, load: MachineLoad($0, inputs.reports[$0.name])) }
        return OrderedDictionary(grouping: all) { $0.load[keyPath: resource] }.values.compactMap { group in
            group.compactMap { $0.load[keyPath: value] }.max().map { (group.map(\.name).sorted(), $0) }
        }
    }

    /// For a sentence.
    static func name(_ workers: [String]) -> String {
        workers.count == 1
            ? "\(workers[0])'s machine"
            : "the machine of \(workers[0]) and \(Format.number(workers.count - 1, "other worker"))"
    }

    /// Whether a worker of which nothing is measured has nothing to tell. At first it may only not have been heard or asked yet.
    static func isKnown(_ worker: String, _ inputs: AlertInputs) -> Bool {
        guard let status = inputs.workers.first(where: { $0.name == worker }), !status.isOffline else { return true }
        guard inputs.isListening else { return false }
        return inputs.watched >= patience || status.isAlive && inputs.reports[worker] != nil
    }

    /// Seconds in which a worker that is there is heard, and has answered.
    private static let patience = 60.0
}
