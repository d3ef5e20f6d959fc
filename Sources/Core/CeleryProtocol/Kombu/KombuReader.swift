/// Converts kombu's JSON messages to a route, raw basic properties and a body. It keeps its buffers between messages.
package struct KombuReader {
    /// The positions of a message's parts in the buffer that it was appended to.
    package struct Parts {
        package var exchange: Range<Int>
        package var routingKey: Range<Int>
        package var properties: Range<Int>
        package var body: Range<Int>
        package var isRedelivered = false
        package var priority: UInt8 = 0
        /// A digest of the sender's `delivery_tag`; 0 if there is none.
        package var tag: UInt64 = 0
    }

    /// The fields of the current message. Strings are ranges of `texts`. The body is a range of the JSON, with its
    /// quotes.
    private struct Fields {
        var raw = RawProperties()
        var exchange: Range<Int>?
        var routingKey: Range<Int>?
        var body: Range<Int>?
        /// Whether the body's JSON string has no escape sequences, so that it can be decoded in place.
        var isBodyPlain = true
        var isBase64 = false
        var isRedelivered = false
        var tag: UInt64 = 0
    }

    /// The maximum length of an AMQP short string.
    private static var maxTextBytes: Int { 255 }

    private var fields = Fields()
    /// The decoded strings of the current message, one after the other.
    private var texts: [UInt8] = []
    /// The entries of the message's AMQP header table.
    private var headers: [UInt8] = []
    /// The entries of the table in `KombuMessage.propertiesHeader`.
    private var customProperties: [UInt8] = []

    package init() {}

    /// Appends one message. An entry that is not a message becomes the body of one with `malformedHeader`.
    ///
    /// - Parameter queue: The routing key for a message that has none.
    package mutating func append(_ json: [UInt8], from queue: String, to bytes: inout [UInt8]) -> Parts {
        let start = bytes.count
        do {
            var scanner = JSONScanner(json, range: json.indices, maxDepth: AMQPFieldValue.maxDepth)
            try read(&scanner)
            var parts = appendRouteAndProperties(queue, to: &bytes)
            try appendBody(&scanner, to: &bytes)
            parts.body = parts.body.lowerBound..<bytes.count
            return parts
        } catch {
            bytes.removeLast(bytes.count - start)
            reset()
            let reason = "the entry in Redis is not a Celery message: \(error)"
            try? AMQPTable.encodeEntry(KombuMessage.malformedHeader, text: reason, into: &headers)
            var parts = appendRouteAndProperties(queue, to: &bytes)
            bytes += json
            parts.body = parts.body.lowerBound..<bytes.count
            return parts
        }
    }

    private mutating func reset() {
        fields = Fields()
        texts.removeAll(keepingCapacity: true)
        headers.removeAll(keepingCapacity: true)
        customProperties.removeAll(keepingCapacity: true)
    }

    // MARK: Reading

    private mutating func read(_ scanner: inout JSONScanner) throws(JSONError) {
        reset()
        scanner.skipSpace()
        var hasMore = try scanner.openObject()
        while hasMore {
            let key = try Self.readKey(&scanner)
            if scanner.byte == ASCII.lowerN {
                try scanner.word("null")
            } else if scanner.holds("body", at: key) {
                guard scanner.byte == ASCII.quote else { throw scanner.error("the body is not a string") }
                let start = scanner.position
                fields.isBodyPlain = try scanner.skipString()
                fields.body = start..<scanner.position
            } else if scanner.holds("headers", at: key) {
                try scanner.appendEntries(to: &headers, depth: 0)
            } else if scanner.holds("properties", at: key) {
                try readProperties(&scanner)
            } else if scanner.holds("content-type", at: key) {
                fields.raw.contentType = try requireText(&scanner)
            } else if scanner.holds("content-encoding", at: key) {
                fields.raw.contentEncoding = try requireText(&scanner)
            } else {
                try skipNotingRedelivery(key, in: &scanner)
            }
            hasMore = try scanner.another(before: ASCII.closeBrace)
        }
        try scanner.expectEnd()
        if fields.body == nil { throw JSONError("it has no body", offset: 0) }
    }

    private mutating func readProperties(_ scanner: inout JSONScanner) throws(JSONError) {
        var hasMore = try scanner.openObject()
        while hasMore {
            let start = scanner.position
            let key = try Self.readKey(&scanner)
            if try !readProperty(key, from: &scanner) {
                // AMQP has no field for the property, so it is read again as a table entry.
                scanner.position = start
                try scanner.appendEntry(to: &customProperties, depth: 1)
            }
            hasMore = try scanner.another(before: ASCII.closeBrace)
        }
    }

    /// Reads one property. Returns false if AMQP has no field for the property or its value.
    private mutating func readProperty(_ key: Range<Int>, from scanner: inout JSONScanner) throws(JSONError) -> Bool {
        func keep(_ text: Range<Int>?, in field: inout Range<Int>?) -> Bool {
            field = text
            return text != nil
        }

        if scanner.holds("delivery_info", at: key) {
            try readDeliveryInfo(&scanner)
        } else if scanner.holds("delivery_tag", at: key) {
            fields.tag = try Self.readDigest(&scanner)
        } else if scanner.holds("body_encoding", at: key) {
            return try readBodyEncoding(&scanner)
        } else if scanner.holds("priority", at: key) {
            fields.raw.priority = UInt8(clamping: try scanner.lenientInt())
        } else if scanner.holds("delivery_mode", at: key) {
            fields.raw.deliveryMode = scanner.plainInt().flatMap(UInt8.init(exactly:))
            return fields.raw.deliveryMode != nil
        } else if scanner.holds("correlation_id", at: key) {
            return keep(try readText(&scanner), in: &fields.raw.correlationID)
        } else if scanner.holds("reply_to", at: key) {
            return keep(try readText(&scanner), in: &fields.raw.replyTo)
        } else if scanner.holds("expiration", at: key) {
            return keep(try readText(&scanner), in: &fields.raw.expiration)
        } else if scanner.holds("message_id", at: key) {
            return keep(try readText(&scanner), in: &fields.raw.messageID)
        } else if scanner.holds("type", at: key) {
            return keep(try readText(&scanner), in: &fields.raw.type)
        } else if scanner.holds("app_id", at: key) {
            return keep(try readText(&scanner), in: &fields.raw.appID)
        } else if scanner.holds("timestamp", at: key) {
            fields.raw.timestamp = scanner.plainInt().flatMap(UInt64.init(exactly:))
            return fields.raw.timestamp != nil
        } else {
            return false
        }
        return true
    }

    /// Skips a key, and returns its range. A key with escapes gets an empty range, which matches no name.
    @inline(__always)
    private static func readKey(_ scanner: inout JSONScanner) throws(JSONError) -> Range<Int> {
        try scanner.skipKey() ?? 0..<0
    }

    /// Skips a value, and returns a digest of its JSON.
    @inline(__always)
    private static func readDigest(_ scanner: inout JSONScanner) throws(JSONError) -> UInt64 {
        let start = scanner.position
        try scanner.skipValue(depth: 2)
        let json = scanner.bytes
        var hash = FNV1a()
        hash.add(json.span.extracting(start..<scanner.position))
        return hash.value
    }

    /// Reads `body_encoding`. Returns false if it is neither a string nor null.
    @inline(__always)
    private mutating func readBodyEncoding(_ scanner: inout JSONScanner) throws(JSONError) -> Bool {
        guard scanner.byte == ASCII.quote else { return (try? scanner.word("null")) != nil }
        fields.isBase64 = (try? scanner.word(#""base64""#)) != nil
        guard fields.isBase64 else { throw scanner.error("body_encoding is not base64") }
        return true
    }

    private mutating func readDeliveryInfo(_ scanner: inout JSONScanner) throws(JSONError) {
        guard scanner.byte == ASCII.openBrace else { return try scanner.skipValue(depth: 2) }
        var hasMore = try scanner.openObject()
        while hasMore {
            let key = try Self.readKey(&scanner)
            if scanner.byte == ASCII.quote, scanner.holds("exchange", at: key) {
                fields.exchange = try scanner.appendString(to: &texts)
            } else if scanner.byte == ASCII.quote, scanner.holds("routing_key", at: key) {
                fields.routingKey = try scanner.appendString(to: &texts)
            } else {
                try skipNotingRedelivery(key, in: &scanner)
            }
            hasMore = try scanner.another(before: ASCII.closeBrace)
        }
    }

    private mutating func skipNotingRedelivery(_ key: Range<Int>, in scanner: inout JSONScanner) throws(JSONError) {
        if scanner.byte == ASCII.lowerT, scanner.holds("redelivered", at: key) { fields.isRedelivered = true }
        try scanner.skipValue(depth: 2)
    }

    /// Appends a string value to `texts`, and returns its range.
    ///
    /// - Returns: Nil if the value is not a string of at most 255 bytes. The scanner's position is then undefined.
    private mutating func readText(_ scanner: inout JSONScanner) throws(JSONError) -> Range<Int>? {
        let start = texts.count
        if scanner.byte == ASCII.quote {
            _ = try scanner.appendString(to: &texts)
        } else if let text = try scanner.envelope()?.headerText {
            texts += text.utf8
        } else {
            return nil
        }
        return texts.count - start <= Self.maxTextBytes ? start..<texts.count : nil
    }

    private mutating func requireText(_ scanner: inout JSONScanner) throws(JSONError) -> Range<Int> {
        guard let text = try readText(&scanner) else { throw scanner.error("expected a string of at most 255 bytes") }
        return text
    }

    // MARK: Writing

    /// Appends `customProperties` to the headers, as a nested table.
    @inline(__always)
    private mutating func addCustomPropertiesHeader() {
        headers.append(UInt8(KombuMessage.propertiesHeader.utf8.count))
        headers += KombuMessage.propertiesHeader.utf8
        headers.append(UInt8(ascii: "F"))
        BigEndian.append(UInt32(clamping: customProperties.count), to: &headers)
        headers += customProperties
    }

    /// Appends the exchange, the routing key and the encoded properties. The body of the result is still empty.
    private mutating func appendRouteAndProperties(_ queue: String, to bytes: inout [UInt8]) -> Parts {
        typealias Flag = BasicProperties.Flag
        if !customProperties.isEmpty { addCustomPropertiesHeader() }

        let raw = fields.raw
        let start = bytes.count
        if let exchange = fields.exchange { bytes += texts[exchange] }
        let keyStart = bytes.count
        if let key = fields.routingKey { bytes += texts[key] } else { bytes += queue.utf8 }

        let propertiesStart = bytes.count
        var flags = Flag.headers
        func put(_ text: Range<Int>?, _ flag: UInt16) {
            guard let text else { return }
            flags |= flag
            bytes.append(UInt8(text.count))
            bytes += texts[text]
        }
        func put(number: (some FixedWidthInteger)?, _ flag: UInt16) {
            guard let number else { return }
            flags |= flag
            BigEndian.append(number, to: &bytes)
        }
        // The flags come first, and are filled in once all properties have been appended.
        BigEndian.append(UInt16(0), to: &bytes)
        put(raw.contentType, Flag.contentType)
        put(raw.contentEncoding, Flag.contentEncoding)
        BigEndian.append(UInt32(clamping: headers.count), to: &bytes)
        bytes += headers
        put(number: raw.deliveryMode, Flag.deliveryMode)
        put(number: raw.priority, Flag.priority)
        put(raw.correlationID, Flag.correlationID)
        put(raw.replyTo, Flag.replyTo)
        put(raw.expiration, Flag.expiration)
        put(raw.messageID, Flag.messageID)
        put(number: raw.timestamp, Flag.timestamp)
        put(raw.type, Flag.type)
        put(raw.appID, Flag.appID)
        bytes[propertiesStart] = UInt8(flags >> 8)
        bytes[propertiesStart + 1] = UInt8(truncatingIfNeeded: flags)

        return Parts(
            exchange: start..<keyStart,
            routingKey: keyStart..<propertiesStart,
            properties: propertiesStart..<bytes.count,
            body: bytes.count..<bytes.count,
            isRedelivered: fields.isRedelivered,
            priority: raw.priority ?? 0,
            tag: fields.tag
        )
    }

    private func appendBody(_ scanner: inout JSONScanner, to bytes: inout [UInt8]) throws(JSONError) {
        guard let body = fields.body else { return }
        scanner.position = body.lowerBound
        guard fields.isBase64 else {
            _ = try scanner.appendString(to: &bytes)
            return
        }
        let text = fields.isBodyPlain ? scanner.bytes : Array(try scanner.string().utf8)
        let range = fields.isBodyPlain ? body.lowerBound + 1..<body.upperBound - 1 : text.indices
        guard Base64.decode(text.span.extracting(range), into: &bytes) else {
            throw JSONError("the body is not Base64", offset: body.lowerBound)
        }
    }
}
