import ChardChildProcesses

extension ProcessUsage {
    /// Seconds of processor time that this process has used.
    static var processorSeconds: Double { current.map { $0.userTime + $0.systemTime } ?? 0 }
}
