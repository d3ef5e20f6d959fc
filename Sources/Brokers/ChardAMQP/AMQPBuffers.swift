import CChardRabbitMQ

/// Tracks the channels whose buffers inside librabbitmq can be released, because their frames have been copied.
///
/// The library's own `amqp_maybe_release_buffers` searches all pending frames once for every channel. With hundreds of
/// channels, that search is the largest cost of receiving.
struct AMQPBuffers {
    private var channels: Set<UInt16> = []
    /// The channel that was read last. It saves a set insertion for consecutive frames of one channel.
    private var lastChannel: UInt16?

    /// Records that a frame or a reply was read on the channel.
    mutating func noteRead(_ channel: UInt16) {
        guard channel != lastChannel else { return }
        lastChannel = channel
        channels.insert(channel)
    }

    /// Releases the buffers of all channels that were read since the last call.
    mutating func release(_ state: amqp_connection_state_t) {
        for channel in channels { amqp_maybe_release_buffers_on_channel(state, channel) }
        channels.removeAll(keepingCapacity: true)
        lastChannel = nil
    }
}
