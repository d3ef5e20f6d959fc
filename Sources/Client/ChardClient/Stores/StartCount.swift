/// The result of counting a start of a redelivered message.
package enum StartCount: Sendable, Hashable {
    /// The start was counted. The value is its number, from 1.
    case start(Int)
    /// Nothing was counted, because a SUCCESS is stored under the message's ID.
    case finished
    /// Nothing was counted, because this attempt has sent its retry.
    case retried
}

extension StartCount {
    /// Decodes the reply of `RedisResultCommands.startScript`.
    init(scriptReply: Int) {
        switch scriptReply {
        case 0: self = .finished
        case -1: self = .retried
        default: self = .start(scriptReply)
        }
    }
}
