extension Duration {
    /// Seconds without a needless fraction: `30`, `0.5`.
    package var secondsText: String {
        let value = secondsValue
        return value == value.rounded() ? String(Int(value)) : String(value)
    }
}
