import CeleryWorker

extension EngineClock {
    /// Seconds since 1970.
    var seconds: Double { Double(wallTime) / 1e6 }
}
