import CChardRabbitMQ

/// Which channels' memory inside librabbitmq can be used again, since what was read there is copied.
///
/// `amqp_maybe_release_buffers` asks every channel, and looks for each through all frames that still wait: with hundreds of
/// channels that takes longer than all else.
struct AMQPBuffers {
    private var channels: Set<UInt16> = []
    private var last: UInt16?

    /// A frame or an answer of the channel was read.
    mutating func noteRead(_ channel: UInt16) {
        guard channel != last else { return }
        last = channel
        channels.insert(channel)
    }

    /// Lets the library use the memory of all that was read again.
    mutating func release(_ state: amqp_connection_state_t) {
        for channel in channels { amqp_maybe_release_buffers_on_channel(state, channel) }
        channels.removeAll(keepingCapacity: true)
        last = nil
    }
}
