import CeleryProtocol
import ChardIO
import OrderedCollections

/// Marks the copies of one message, so that repeating a send or a move runs its task once.
///
/// Two copies with the same name are duplicates if either is a repeat. Otherwise both run, because a name that is
/// derived from contents can also be that of an earlier message. A broker with `deduplication` drops a duplicate when it
/// is sent. On other brokers, a worker claims the token before it starts the task.
///
/// The header is `NAME/COPY/FLAGS`.
package struct MessageToken: Sendable, Hashable {
    package let name: String
    /// Distinguishes the copies. A copy of one that may have started extends its value, and so may take over its claim.
    package private(set) var copy: String
    package var isRepeat = false
    /// Whether a sender has asked for this token, and the message has not reached a broker's client yet.
    private var isNew = false

    /// Begins the name that a worker gives to a message whose sender has given it none.
    private static let assignedMark = "~"
    /// Begins the part of `copy` that distinguishes the attempts to send it.
    private static let attemptMark: Character = "+"
    private static let longestCopy = 200

    /// - Parameter name: Nil for a random one.
    package init(name: String? = nil, isRepeat: Bool = false) {
        let (high, low) = RandomWords.pair()
        self.name = name ?? String(high, radix: 36)
        copy = String(low >> 24, radix: 36)
        self.isRepeat = isRepeat
    }

    package init?(text: String?) {
        let parts = text?.utf8.split(separator: UInt8(ascii: "/"), omittingEmptySubsequences: false) ?? []
        guard parts.count == 3, (1...64).contains(parts[0].count), (1...400).contains(parts[1].count) else {
            return nil
        }
        name = String(Substring(parts[0]))
        copy = String(Substring(parts[1]))
        isRepeat = parts[2].contains(UInt8(ascii: "r"))
        isNew = parts[2].contains(UInt8(ascii: "n"))
    }

    /// A message's token, and the header that has it.
    static func find(in text: (_ header: String) -> String?) -> (token: MessageToken, header: String)? {
        for header in TaskMessage.tokenHeaders {
            if let token = MessageToken(text: text(header)) { return (token, header) }
        }
        return nil
    }

    package var text: String { "\(name)/\(copy)/\(isRepeat ? "r" : "")\(isNew ? "n" : "")" }

    // MARK: Names

    /// The same name for the same parts.
    package static func name(from parts: String...) -> String {
        Digest.hex(Digest.sha1(Array(parts.joined(separator: "\0").utf8)).prefix(8))
    }

    /// For a message that has no token, but a `BrokerDelivery.senderTag`.
    package init(senderTag: UInt64) { (name, copy) = ("#" + String(senderTag, radix: 36), "0") }

    /// For a message that has neither.
    ///
    /// - Parameter name: Nil for a new one.
    package init(assigning name: String?) { (self.name, copy) = (name ?? Self.assignedMark + Self().name, "0") }

    /// See `MessageIdentity.tag`. An assigned name has none, because the message's first delivery did not know it.
    package var tag: UInt64 {
        guard !name.hasPrefix(Self.assignedMark) else { return 0 }
        if name.hasPrefix("#"), let tag = UInt64(name.dropFirst(), radix: 36) { return tag }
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

    /// For another attempt to send the same copy.
    package var repeated: MessageToken {
        var token = self
        token.copy = "\(firstAttempt)\(Self.attemptMark)\(Self().copy)"
        token.isRepeat = true
        return token
    }

    /// The same for all attempts to send one copy.
    package var sendID: String { "\(name)/\(firstAttempt)" }

    private var firstAttempt: Substring {
        let start = copy.lastIndex(of: ".") ?? copy.startIndex
        return copy[..<(copy[start...].firstIndex(of: Self.attemptMark) ?? copy.endIndex)]
    }

    /// Takes the token that the message's sender has asked for. Nil if it has asked for none, as for a copy.
    package static func takeRequested(from message: inout BrokerMessage) -> MessageToken? {
        let headers = RawHeaders(ofProperties: message.properties)
        guard let found = find(in: headers.text), found.token.isNew else { return nil }
        var token = found.token
        token.isNew = false
        message.properties = headers.setting(found.header, to: token.text) ?? message.properties
        return token
    }

    // MARK: Moving

    /// What a worker knows about the claim on the token of a delivery that it moves.
    package enum Claim: Sendable {
        case unknown
        case made
        case notMade
        /// Not made, and the delivery may come back without being marked as redelivered.
        case notMadeAndUnmarked
    }

    /// Gives the copy that replaces a delivery its token.
    ///
    /// - Parameters:
    ///   - headers: The delivery's, already marked if it was redelivered.
    ///   - token: The delivery's, if its headers have none.
    package static func renew(in headers: inout CeleryMap, orUse token: MessageToken? = nil, claim: Claim = .unknown) {
        if let token, MessageToken(text: headers[TaskMessage.tokenHeader]?.stringValue) == nil {
            headers[TaskMessage.tokenHeader] = .string(token.text)
        }
        guard let (old, header) = find(in: { headers[$0]?.stringValue }) else { return }
        // A dead-letter exchange may have sent it round after it had started.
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
            // It may take over the same claims as the delivery, but not one that the delivery makes later.
            new.copy = old.copy[...end] + new.copy
        }
        if new.copy.utf8.count > longestCopy { new = MessageToken() }
        headers[header] = .string(new.text)
    }

    // MARK: Claiming

    /// The new holder of a claim, or nil if this copy is a duplicate. `RedisResults.claim` has the same rule in Lua.
    package func claiming(from holder: MessageToken?) -> MessageToken? {
        guard let holder else { return self }
        let isHeir = copy == holder.copy || copy.hasPrefix(holder.copy + ".")
        guard isHeir || !isRepeat && !holder.isRepeat else { return nil }
        var token = self
        token.isRepeat = isRepeat || holder.isRepeat
        return token
    }
}
