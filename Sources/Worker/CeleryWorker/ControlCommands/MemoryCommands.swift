import CeleryProtocol
import ChardChildProcesses
import OrderedCollections

/// `memsample`: the memory that the worker uses now, remembered for `memdump`.
struct MemorySample: ControlCommand {
    static let names = ["memsample"]

    func run(on core: WorkerCore) -> CeleryValue? {
        guard let sample = Self.text() else { return .null }
        core.control.state.remember(sample: sample)
        return .string(sample)
    }

    /// As `celery/utils/debug.py` prints it: five digits and a unit.
    static func text() -> String? { ProcessUsage.residentBytes.map(text(ofBytes:)) }

    static func text(ofBytes bytes: Int) -> String {
        let units = [(1 << 40, "TB"), (1 << 30, "GB"), (1 << 20, "MB"), (1 << 10, "KB")]
        guard let (size, unit) = units.first(where: { bytes >= $0.0 }) else { return "\(bytes)b" }
        let value = Double(bytes) / Double(size)
        guard value != value.rounded() else { return "\(Int(value))\(unit)" }
        let whole = String(Int(value)).count
        let scale = (0..<max(0, 5 - whole)).reduce(1.0) { factor, _ in factor * 10 }
        let rounded = (value * scale).rounded() / scale
        return "\(rounded == rounded.rounded() ? "\(Int(rounded)).0" : "\(rounded)")\(unit)"
    }
}

/// `memdump`: what `memsample` has gathered, and the memory used now (`celery/utils/debug.py`, `memdump`).
struct MemoryDump: ControlCommand {
    static let names = ["memdump"]

    /// How many samples to show; evenly chosen where there are more.
    var samples: Int?

    func run(on core: WorkerCore) -> CeleryValue? {
        let all = core.control.state.takeSamples()
        let most = max(1, samples ?? 10)
        let shown = all.count <= most ? all : (0..<most).map { all[$0 * (all.count / most)] }
        var text = shown.isEmpty ? "" : "- rss (sample):\n"
        for sample in shown { text += "-    > \(sample),\n" }
        return .string(text + "- rss (end): \(MemorySample.text() ?? "unknown").\n")
    }
}

/// `objgraph`: draws the references between Python objects. A worker without Python answers as one without the library.
struct ObjectGraph: ControlCommand {
    static let names = ["objgraph"]

    var num: CeleryValue?
    var maxDepth: CeleryValue?
    var type: CeleryValue?

    private enum CodingKeys: String, CodingKey {
        case num
        case maxDepth = "max_depth"
        case type
    }

    func run(on core: WorkerCore) throws -> CeleryValue? {
        throw ExceptionRecord.builtin("ImportError", "Requires the objgraph library")
    }
}
