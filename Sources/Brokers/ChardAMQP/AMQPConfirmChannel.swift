/// A long-lived channel with publisher confirms, which is replaced after a nack.
///
/// RabbitMQ remembers for each channel that a quorum queue rejects messages, and does not always reset that when the
/// queue accepts them again. Successive channels have different numbers, so that a late confirm of the old one is never
/// taken for a message of the new one.
package struct AMQPConfirmChannel {
    package private(set) var number: UInt16
    private var spare: UInt16
    /// Whether the broker has rejected a message on this channel.
    package private(set) var needsReplacement = false

    /// - Parameter numbers: Two channel numbers that nothing else on the connection uses.
    package init(numbers: (UInt16, UInt16)) { (number, spare) = numbers }

    /// For a new connection, or after the broker has closed the channel. Delivery tags start at 1.
    package mutating func open(on connection: AMQPConnection) throws(AMQPError) {
        needsReplacement = false
        try connection.openChannel(number)
        try connection.selectConfirms(channel: number)
    }

    package mutating func noteNack() { needsReplacement = true }

    /// Call it when no confirm is awaited. Delivery tags start at 1 again.
    package mutating func replace(on connection: AMQPConnection) throws(AMQPError) {
        connection.closeChannel(number)
        swap(&number, &spare)
        try open(on: connection)
    }
}
