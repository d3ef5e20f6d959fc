import CeleryProtocol

/// Names the messages that one delivery causes, so that they get the same tokens each time that they are sent.
package struct SendTokens: Sendable {
    private var seed: MessageToken
    /// How often each name has been used, because a task may send the same message twice.
    private var counts: [String: Int] = [:]
    /// The name of the header that carries the tokens.
    package private(set) var header = TaskMessage.tokenHeader

    /// - Parameters:
    ///   - seed: A name that all deliveries of one message share. Nil if only this process may repeat the messages.
    ///   - isRepeat: Whether an earlier delivery may have sent the messages.
    package init(seed: String? = nil, isRepeat: Bool = false) {
        self.seed = MessageToken(name: seed, isRepeat: isRepeat)
    }

    /// The tokens for another attempt to send the same messages.
    package var repeated: SendTokens {
        var tokens = self
        tokens.seed = seed.repeated
        return tokens
    }

    /// The tokens for messages that another process may already have sent under unknown names.
    ///
    /// Such messages also need `TaskMessage.againHeader`, because these tokens identify only this process's copies.
    package var resending: SendTokens {
        var tokens = self
        tokens.header = TaskMessage.resendTokenHeader
        return tokens
    }

    /// The tokens for a separate batch of messages, whose names must not collide with those of other batches.
    package func part(_ label: String) -> SendTokens {
        var tokens = self
        tokens.seed = seed.named(MessageToken.name(from: seed.name, label))
        return tokens
    }

    /// Returns the token for the next message.
    package mutating func next(id: String, task: String, retries: Int) -> MessageToken {
        let name = MessageToken.name(from: seed.name, id, task, String(retries))
        counts[name, default: 0] += 1
        return seed.named(name + String(counts[name, default: 0]))
    }
}
