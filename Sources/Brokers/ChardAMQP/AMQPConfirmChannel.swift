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
    package init(numbers: (first: UInt16, second: UInt16)) {
        number = numbers.first
        spare = numbers.second
    }

    /// Opens the channel on a new connection, or after the broker has closed it. Delivery tags start at 1.
    package mutating func open(on connection: AMQPConnection) throws(AMQPError) {
        needsReplacement = false
        try connection.openChannel(number)
        try connection.selectConfirms(channel: number)
    }

    package mutating func noteNack() { needsReplacement = true }

    /// Closes the channel and opens the spare one, whose delivery tags start at 1. No confirm may be outstanding.
    package mutating func replace(on connection: AMQPConnection) throws(AMQPError) {
        connection.closeChannel(number)
        swap(&number, &spare)
        try open(on: connection)
    }
}
