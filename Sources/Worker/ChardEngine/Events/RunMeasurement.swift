import CeleryProtocol
import ChardChildProcesses

/// The CPU time and memory that one run of a Python task has used. A nil field is unknown.
///
/// It is a class, so that the many runs without a measurement carry only a pointer.
final class RunMeasurement: Sendable {
    /// The CPU time in microseconds.
    let cpuTime: Int?
    /// The child's resident bytes after the run. For a child that died, its peak.
    let memory: Int?
    /// How many bytes the child's memory has grown during the run.
    let growth: Int?
    /// The most bytes that the child has had during the run.
    let peak: Int?
    let isOutOfMemory: Bool

    /// The encoded names of the event's fields.
    private enum Key {
        static let cpuTime = Array(#", "cpu_time": "#.utf8)
        static let memory = Array(#", "memory": "#.utf8)
        static let growth = Array(#", "memory_growth": "#.utf8)
        static let peak = Array(#", "memory_peak": "#.utf8)
        static let child = Array(#", "child": "#.utf8)
        static let isOutOfMemory = Array(#", "out_of_memory": true"#.utf8)
    }

    /// Reads the measurement that follows a job's result (`python/chard_worker/_child/usage.py`). Returns nil if the
    /// run was not measured.
    init?(_ frame: inout PoolFrameReader) {
        guard let microseconds = frame.int64() else { return nil }
        cpuTime = max(0, Int(microseconds))
        memory = frame.int64().map(Int.init)
        growth = frame.int64().map(Int.init)
        peak = frame.int64().flatMap { $0 > 0 ? Int($0) : nil }
        isOutOfMemory = false
    }

    /// The measurement of a run whose process has died.
    ///
    /// - Parameter isExclusive: Whether the process ran only this task, so that its memory says something about the
    ///   task.
    init(_ death: ProcessDeath, isExclusive: Bool) {
        let bytes = death.isOfParent ? nil : death.peakMemory
        cpuTime = nil
        memory = bytes
        growth = nil
        peak = isExclusive ? bytes : nil
        isOutOfMemory = death.isOutOfMemory
    }

    /// The measurement of a run that is about to be killed.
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
