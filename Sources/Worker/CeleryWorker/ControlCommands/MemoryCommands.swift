import CeleryProtocol
import ChardChildProcesses
import OrderedCollections

/// `memsample`: reports the memory that the worker uses now, and remembers it for `memdump`.
struct MemorySample: ControlCommand {
    static let names = ["memsample"]

    func run(on core: WorkerCore) -> CeleryValue? {
        guard let sample = Self.text() else { return .null }
        core.control.state.remember(sample: sample)
        return .string(sample)
    }

    /// The worker's memory as `celery/utils/debug.py` prints it, with five significant digits and a unit.
    static func text() -> String? { ProcessUsage.residentBytes.map(text(ofBytes:)) }

    static func text(ofBytes bytes: Int) -> String {
        let units: [(size: Int, name: String)] = [(1 << 40, "TB"), (1 << 30, "GB"), (1 << 20, "MB"), (1 << 10, "KB")]
        guard let unit = units.first(where: { bytes >= $0.size }) else { return "\(bytes)b" }
        let value = Double(bytes) / Double(unit.size)
        guard value != value.rounded() else { return "\(Int(value))\(unit.name)" }

        let decimals = max(0, 5 - String(Int(value)).count)
        let scale = (0..<decimals).reduce(1.0) { factor, _ in factor * 10 }
        let rounded = (value * scale).rounded() / scale
        let number = rounded == rounded.rounded() ? "\(Int(rounded)).0" : "\(rounded)"
        return number + unit.name
    }
}

/// `memdump`: reports the samples of `memsample`, and the memory used now (`celery/utils/debug.py`, `memdump`).
struct MemoryDump: ControlCommand {
    static let names = ["memdump"]

    /// How many samples to show. If there are more, they are chosen at even intervals.
    var samples: Int?

    func run(on core: WorkerCore) -> CeleryValue? {
        let all = core.control.state.takeSamples()
        let limit = max(1, samples ?? 10)
        let shown = all.count <= limit ? all : (0..<limit).map { all[$0 * (all.count / limit)] }
        var text = shown.isEmpty ? "" : "- rss (sample):\n"
        for sample in shown { text += "-    > \(sample),\n" }
        return .string(text + "- rss (end): \(MemorySample.text() ?? "unknown").\n")
    }
}

/// `objgraph`: draws the references between Python objects. A worker without Python replies as one without the library.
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
