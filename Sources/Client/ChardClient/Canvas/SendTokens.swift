import CeleryProtocol

/// Names the messages that one delivery causes, so that they get the same tokens each time that they are sent.
package struct SendTokens: Sendable {
    private var seed: MessageToken
    /// How often each message has been named. A task may send the same one twice.
    private var counts: [String: Int] = [:]
    /// The header that takes the tokens.
    package private(set) var header = TaskMessage.tokenHeader

    /// - Parameters:
    ///   - seed: The same for all deliveries of one message. Nil if only this process may repeat the messages.
    ///   - isRepeat: Whether an earlier delivery may have sent them.
    package init(seed: String? = nil, isRepeat: Bool = false) {
        self.seed = MessageToken(name: seed, isRepeat: isRepeat)
    }

    /// For another attempt to send the same messages.
    package var repeated: SendTokens {
        var tokens = self
        tokens.seed = seed.repeated
        return tokens
    }

    /// For messages that another process may have sent, under names that are unknown. They also need
    /// `TaskMessage.againHeader`, because these tokens identify only the copies that this process makes.
    package var resending: SendTokens {
        var tokens = self
        tokens.header = TaskMessage.resendTokenHeader
        return tokens
    }

    /// For messages that are sent apart from the others, and may equal some of them.
    package func part(_ label: String) -> SendTokens {
        var tokens = self
        tokens.seed = seed.named(MessageToken.name(from: seed.name, label))
        return tokens
    }

    package mutating func next(id: String, task: String, retries: Int) -> MessageToken {
        let name = MessageToken.name(from: seed.name, id, task, String(retries))
        counts[name, default: 0] += 1
        return seed.named(name + String(counts[name, default: 0]))
    }
}
