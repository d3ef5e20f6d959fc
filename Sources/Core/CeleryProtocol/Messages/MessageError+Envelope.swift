import OrderedCollections

extension MessageError {
    /// Why the signed or encrypted envelope around a body could not be opened.
    package enum EnvelopeFault: Sendable, Hashable {
        /// The signature is missing or invalid. Nothing in the message can be trusted, not even its task ID.
        case signature
        /// The body cannot be decrypted. That is temporary if only the key is missing.
        case cipher(isTemporary: Bool)
    }

    /// Creates the error for a message whose envelope could not be opened, so that its body was never decoded.
    package init(_ fault: EnvelopeFault?, _ reason: String, _ properties: BasicProperties?) {
        self.init(.undecodable, reason)
        let headers = TaskHeaders(properties?.headers ?? [:])
        envelopeFault = fault
        id = headers.id
        task = headers.task
        rootID = headers.rootID
        parentID = headers.parentID
        group = headers.group
        replyTo = properties?.replyTo
        correlationID = properties?.correlationID
        contentType = properties?.contentType
        contentEncoding = properties?.contentEncoding
        bodyDump = Self.hiddenBody
    }

    /// The same error without the body, which was encrypted and must stay out of logs and dead letters' headers.
    package var withoutBody: MessageError {
        var error = self
        error.bodyDump = Self.hiddenBody
        return error
    }

    private static let hiddenBody = "(not shown)"
}

extension TaskMessage {
    /// The bytes that the message was decoded from, after its envelopes were opened.
    package var decodedFrom: (bytes: [UInt8], properties: Range<Int>, body: Range<Int>) {
        (bytes, propertiesRange, bodyRange)
    }
}
