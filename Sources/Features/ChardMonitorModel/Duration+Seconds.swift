extension Duration {
    /// Whole and fractional seconds.
    package var totalSeconds: Double {
        let (seconds, attoseconds) = components
        return Double(seconds) + Double(attoseconds) / 1e18
    }
}
