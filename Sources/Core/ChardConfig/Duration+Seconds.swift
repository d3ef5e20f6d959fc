extension Duration {
    /// The number of seconds, with a fraction only if there is one: `30`, `0.5`.
    package var secondsText: String {
        let value = secondsValue
        return value == value.rounded() ? String(Int(value)) : String(value)
    }
}
