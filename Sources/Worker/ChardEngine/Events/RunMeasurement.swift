import CeleryProtocol
import ChardChildProcesses

/// What one run of a Python task has used. A nil field is unknown.
///
/// A class, so that the many runs without one carry only a pointer.
final class RunMeasurement: Sendable {
    /// Microseconds.
    let cpuTime: Int?
    /// The child's resident bytes after the run. For a child that died, its peak.
    let memory: Int?
    let growth: Int?
    let peak: Int?
    let isOutOfMemory: Bool

    private enum Key {
        static let cpuTime = Array(#", "cpu_time": "#.utf8)
        static let memory = Array(#", "memory": "#.utf8)
        static let growth = Array(#", "memory_growth": "#.utf8)
        static let peak = Array(#", "memory_peak": "#.utf8)
        static let child = Array(#", "child": "#.utf8)
        static let isOutOfMemory = Array(#", "out_of_memory": true"#.utf8)
    }

    /// Reads what follows the end of a job (`python/chard_worker/_child/usage.py`). Nil if the run was not measured.
    init?(_ frame: inout PoolFrameReader) {
        guard let microseconds = frame.int64() else { return nil }
        cpuTime = max(0, Int(microseconds))
        memory = frame.int64().map(Int.init)
        growth = frame.int64().map(Int.init)
        peak = frame.int64().flatMap { $0 > 0 ? Int($0) : nil }
        isOutOfMemory = false
    }

    /// - Parameter isExclusive: Whether the process ran only this task, so that its memory says something about it.
    init(_ death: ProcessDeath, isExclusive: Bool) {
        let bytes = death.isOfParent ? nil : death.peakMemory
        cpuTime = nil
        memory = bytes
        growth = nil
        peak = isExclusive ? bytes : nil
        isOutOfMemory = death.isOutOfMemory
    }

    /// For a run that is about to be killed.
    init(memory: Int) {
        self.memory = memory
        cpuTime = nil
        growth = nil
        peak = nil
        isOutOfMemory = false
    }

    /// Appends the fields of an event, each with a comma before it.
    func writeFields(child: Int32?, into bytes: inout [UInt8]) {
        func add(_ key: [UInt8], _ number: Int?) {
            guard let number else { return }
            bytes.append(contentsOf: key)
            JSONWriter.write(.int(number), into: &bytes)
        }
        if let cpuTime {
            bytes.append(contentsOf: Key.cpuTime)
            JSONWriter.write(.double(Double(cpuTime) / 1e6), into: &bytes)
        }
        add(Key.memory, memory)
        add(Key.growth, growth)
        add(Key.peak, peak)
        add(Key.child, child.map(Int.init))
        if isOutOfMemory { bytes.append(contentsOf: Key.isOutOfMemory) }
    }
}
