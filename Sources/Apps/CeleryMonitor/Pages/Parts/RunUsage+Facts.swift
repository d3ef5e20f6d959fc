import ChardMonitorModel

extension RunUsage {
    /// The facts for the head of a task's page. Those that are unknown are nil.
    var facts: [RunFact?] {
        var growth = ""
        if let memoryGrowth, memoryGrowth != 0 {
            growth = " (\(memoryGrowth < 0 ? "−" : "+")\(Format.bytes(abs(memoryGrowth))))"
        }
        return [
            RunFact("CPU time", Format.duration(cpuTime)),
            RunFact("Child's memory", memory.map { Format.bytes($0) + growth }),
            RunFact("Peak memory", memoryPeak.map(Format.bytes)),
        ]
    }
}
