/// Something that is read again and again, each time when it has changed (a blocking query).
package struct ConsulQuery<Value: Sendable>: Sendable {
    package var value: Value
    /// What to wait beyond; 0: nothing, so that the next answer comes at once.
    package var index: UInt64

    package init(value: Value, index: UInt64) {
        self.value = value
        self.index = index
    }

    /// The index to go on with: one that went back means that the servers began anew, and with 0 the next answer would not
    /// wait (https://developer.hashicorp.com/consul/api-docs/features/blocking).
    static func next(after old: UInt64, _ new: UInt64) -> UInt64 { new < old ? 0 : max(1, new) }
}
