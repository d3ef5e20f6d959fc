import CeleryProtocol
import ChardIO
import OrderedCollections

/// Marks the copies of one message, so that repeating a send or a move runs its task once.
///
/// Two copies with the same name are duplicates if either is a repeat. Otherwise both run, because a name that is
/// derived from contents can also be that of an earlier message. A broker with `deduplication` drops a duplicate when
/// it is sent. On other brokers, a worker claims the token before it starts the task.
///
/// The header is `NAME/COPY/FLAGS`.
package struct MessageToken: Sendable, Hashable {
    package let name: String
    /// Distinguishes the copies of a message.
    ///
    /// If a copy's predecessor may have started, this value extends the predecessor's, which lets the copy take over
    /// its claim.
    package private(set) var copy: String
    /// Whether an earlier copy may have arrived or started.
    package var isRepeat = false
    /// Whether a sender has asked for this token, and the message has not reached a broker's client yet.
    private var isNew = false

    /// The prefix of a name that a worker assigns to a message without a token.
    private static let assignedMark = "~"
    /// The prefix of a name that is made from a sender's tag.
    private static let senderTagMark = "#"
    /// Separates `copy` from the suffix that distinguishes the attempts to send it.
    private static let attemptMark: Character = "+"
    /// The longest `copy` in bytes. A message that has been moved so often that it exceeds this gets a new token.
    private static let maxCopyLength = 200
    /// The longest parts of a received header, in bytes.
    private static let maxReceivedNameLength = 64
    private static let maxReceivedCopyLength = 400

    /// - Parameter name: The token's name, or nil for a random one.
    package init(name: String? = nil, isRepeat: Bool = false) {
        let (high, low) = RandomWords.pair()
        self.name = name ?? String(high, radix: 36)
        copy = String(low >> 24, radix: 36)
        self.isRepeat = isRepeat
    }

    /// Parses a header's value. Returns nil if the value is missing or malformed.
    package init?(text: String?) {
        let parts = text?.utf8.split(separator: UInt8(ascii: "/"), omittingEmptySubsequences: false) ?? []
        guard parts.count == 3,
            (1...Self.maxReceivedNameLength).contains(parts[0].count),
            (1...Self.maxReceivedCopyLength).contains(parts[1].count)
        else { return nil }
        name = String(Substring(parts[0]))
        copy = String(Substring(parts[1]))
        isRepeat = parts[2].contains(UInt8(ascii: "r"))
        isNew = parts[2].contains(UInt8(ascii: "n"))
    }

    /// Finds a message's token, and the name of the header that contains it.
    static func find(in text: (_ header: String) -> String?) -> (token: MessageToken, header: String)? {
        for header in TaskMessage.tokenHeaders {
            if let token = MessageToken(text: text(header)) { return (token, header) }
        }
        return nil
    }

    /// The value of the header.
    package var text: String { "\(name)/\(copy)/\(isRepeat ? "r" : "")\(isNew ? "n" : "")" }

    // MARK: Names

    /// Derives a name from a hash of the parts, so that equal parts give the same name.
    package static func name(from parts: String...) -> String {
        Digest.hex(Digest.sha1(Array(parts.joined(separator: "\0").utf8)).prefix(8))
    }

    /// Makes a token for a message that has none, from its `BrokerDelivery.senderTag`.
    package init(senderTag: UInt64) {
        name = Self.senderTagMark + String(senderTag, radix: 36)
        copy = "0"
    }

    /// Makes a token for a message that has neither a token nor a sender's tag.
    ///
    /// - Parameter name: The name that was assigned earlier, or nil to assign a new one.
    package init(assigning name: String?) {
        self.name = name ?? Self.assignedMark + Self().name
        copy = "0"
    }

    /// The value for `MessageIdentity.tag`. It is 0 for an assigned name, which the message's first delivery lacked.
    package var tag: UInt64 {
        guard !name.hasPrefix(Self.assignedMark) else { return 0 }
        if name.hasPrefix(Self.senderTagMark), let tag = UInt64(name.dropFirst(), radix: 36) { return tag }
        var hash = FNV1a()
        hash.add(name.utf8.span)
        return hash.value
    }

    // MARK: Sending

    /// The header's value with which a sender asks for this token. Without it, a message gets a random one.
    package var request: CeleryValue {
        var token = self
        token.isNew = true
        return .string(token.text)
    }

    /// The same token under another name.
    package func named(_ name: String) -> MessageToken {
        var token = MessageToken(name: name, isRepeat: isRepeat)
        token.copy = copy
        return token
    }

    /// The token for another attempt to send the same copy.
    package var repeated: MessageToken {
        var token = self
        token.copy = "\(firstAttempt)\(Self.attemptMark)\(Self().copy)"
        token.isRepeat = true
        return token
    }

    /// An ID that all attempts to send one copy share.
    package var sendID: String { "\(name)/\(firstAttempt)" }

    /// `copy` without the suffix of a later attempt.
    private var firstAttempt: Substring {
        let start = copy.lastIndex(of: ".") ?? copy.startIndex
        let end = copy[start...].firstIndex(of: Self.attemptMark) ?? copy.endIndex
        return copy[..<end]
    }

    /// Returns the token that the sender has requested, and clears the request in the message.
    ///
    /// - Returns: Nil if no token was requested, as in a message that a worker has moved.
    package static func takeRequested(from message: inout BrokerMessage) -> MessageToken? {
        let headers = RawHeaders(ofProperties: message.properties)
        guard let match = find(in: headers.text), match.token.isNew else { return nil }
        var token = match.token
        token.isNew = false
        message.properties = headers.setting(match.header, to: token.text) ?? message.properties
        return token
    }

    // MARK: Moving

    /// What a worker knows about the claim on the token of a delivery that it moves.
    package enum Claim: Sendable {
        case unknown
        case made
        case notMade
        /// No claim was made, and the delivery may come back without being marked as redelivered.
        case notMadeAndUnmarked
    }

    /// Sets the token for the copy that replaces a delivery.
    ///
    /// - Parameters:
    ///   - headers: The delivery's headers, already marked if it was redelivered.
    ///   - token: The delivery's token, used if its headers have none.
    ///   - claim: Whether the worker has claimed that token.
    package static func renew(in headers: inout CeleryMap, orUse token: MessageToken? = nil, claim: Claim = .unknown) {
        if let token, MessageToken(text: headers[TaskMessage.tokenHeader]?.stringValue) == nil {
            headers[TaskMessage.tokenHeader] = .string(token.text)
        }
        guard let (old, header) = find(in: { headers[$0]?.stringValue }) else { return }

        // A dead-letter exchange may have routed the message back after its task had started.
        let wasRejected = headers["x-death"]?.arrayValue?.contains { $0["reason"] == "rejected" } == true
        let mayHaveStarted = headers[TaskMessage.againHeader] == true || wasRejected
        var new = MessageToken(name: old.name, isRepeat: old.isRepeat || mayHaveStarted || claim == .notMadeAndUnmarked)

        let mayHaveClaim =
            switch claim {
            case .unknown: new.isRepeat
            case .made: true
            case .notMade: mayHaveStarted
            case .notMadeAndUnmarked: false
            }
        if mayHaveClaim {
            new.copy = "\(old.copy).\(new.copy)"
        } else if let end = old.copy.lastIndex(of: ".") {
            // The copy may take over the same claims as the delivery, but not one that the delivery makes later.
            new.copy = old.copy[...end] + new.copy
        }

        if new.copy.utf8.count > maxCopyLength { new = MessageToken() }
        headers[header] = .string(new.text)
    }

    // MARK: Claiming

    /// The new holder of a claim, or nil if this copy is a duplicate. `RedisResults.claim` has the same rule in Lua.
    package func claiming(from holder: MessageToken?) -> MessageToken? {
        guard let holder else { return self }
        let isSuccessor = copy == holder.copy || copy.hasPrefix(holder.copy + ".")
        let isEitherRepeat = isRepeat || holder.isRepeat
        guard isSuccessor || !isEitherRepeat else { return nil }
        var token = self
        token.isRepeat = isEitherRepeat
        return token
    }
}
