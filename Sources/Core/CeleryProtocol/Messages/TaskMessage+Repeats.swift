import OrderedCollections

extension TaskMessage {
    /// Indicates that a worker, not the sender, has set `againHeader`.
    private static let redeliveredHeader = "x-chard-redelivered"

    /// The header with the message's `MessageToken`.
    package static let tokenHeader = "x-chard-token"
    /// Replaces `tokenHeader` if an earlier send may have had another token. Such a message is still `isResent`.
    package static let resendTokenHeader = "x-chard-resend-token"
    /// The headers that may hold a token. If a message has both, the first one applies.
    package static let tokenHeaders = [tokenHeader, resendTokenHeader]

    package var hasToken: Bool { !tokenRange.isEmpty }
    package var tokenText: String? { hasToken ? AMQPTable.text(bytes, tokenRange) : nil }

    /// Whether a sender without tokens has marked the message as one that it may have sent before.
    ///
    /// This is never true of a replacement, because it shares its ID with the message that it replaces.
    package var isResent: Bool {
        isAgain && !hasToken && header(Self.redeliveredHeader) == nil && replacedTaskNesting == 0
    }

    /// Marks the copy of a message that may have been started, because the broker does not mark the copy as
    /// redelivered.
    package static func markAsRedelivered(_ headers: inout CeleryMap) {
        guard headers[againHeader] != true else { return }
        headers[againHeader] = true
        headers[redeliveredHeader] = true
    }
}
