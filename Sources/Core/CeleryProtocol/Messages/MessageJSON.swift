/// Writes the headers and properties of an AMQP message as JSON, straight from its bytes.
package enum MessageJSON {
    /// Appends `[headers, properties, exchange, routing key, redelivered]`, with py-amqp's names for the properties.
    ///
    /// Malformed headers are left out from the first bad entry on.
    package static func write(
        properties: Range<Int>,
        in bytes: [UInt8],
        _ info: DeliveryInfo,
        into json: inout [UInt8]
    ) {
        var failure: AMQPFormatError?
        let raw = RawProperties(bytes, range: properties, failure: &failure)
        json.append(ASCII.openBracket)
        json.append(ASCII.openBrace)
        // Chard's own headers describe this delivery. A retry would copy them to the next one.
        let customProperties = writeEntries(raw.headers ?? 0..<0, bytes, keepingOwn: false, &json)
        json.append(ASCII.closeBrace)
        json.append(ASCII.comma)
        json.append(ASCII.openBrace)
        writeProperties(raw, bytes, &json)
        if let customProperties { writeEntries(customProperties, bytes, keepingOwn: true, &json) }
        json.append(ASCII.closeBrace)
        json.append(ASCII.comma)
        JSONWriter.append(info.exchange, to: &json)
        json.append(ASCII.comma)
        JSONWriter.append(info.routingKey, to: &json)
        json.append(ASCII.comma)
        JSONWriter.append(info.redelivered, to: &json)
        json.append(ASCII.closeBracket)
    }

    /// Appends the entries of an AMQP table to an open JSON object.
    ///
    /// - Parameter keepingOwn: Whether Chard's own `x-chard-` headers are written too.
    /// - Returns: The entries of `KombuMessage.propertiesHeader`, which are properties and are not written here.
    @discardableResult
    static func writeEntries(
        _ range: Range<Int>,
        _ bytes: [UInt8],
        keepingOwn: Bool,
        _ json: inout [UInt8]
    ) -> Range<Int>? {
        var customProperties: Range<Int>?
        var position = range.lowerBound
        while position < range.upperBound, let name = try? AMQPTable.entryName(bytes.span, &position, range.upperBound),
            let value = try? AMQPFieldValue.read(bytes.span, &position, range.upperBound)
        {
            if isOwnHeader(name, bytes) {
                if case .table(let entries) = value, bytes[name].elementsEqual(KombuMessage.propertiesHeader.utf8) {
                    customProperties = entries
                    continue
                }
                guard keepingOwn else { continue }
            }
            if json.last != ASCII.openBrace { json.append(ASCII.comma) }
            if let entry = LongName.entry(name, value, in: bytes) {
                JSONWriter.append(entry.name, to: &json)
                json.append(ASCII.colon)
                JSONWriter.write(entry.value, into: &json)
                continue
            }
            writeText(name, bytes, &json)
            json.append(ASCII.colon)
            switch value {
            case .null: json.append(contentsOf: "null".utf8)
            case .text(let text) where isPlain(text, bytes): writePlain(text, bytes, &json)
            default:
                let restored = try? AMQPTable.celeryValue(value, bytes, restoringLongNames: true)
                JSONWriter.write(restored ?? .null, into: &json)
            }
        }
        return customProperties
    }

    /// The length and the first byte rule out most names before they are compared.
    private static func isOwnHeader(_ name: Range<Int>, _ bytes: [UInt8]) -> Bool {
        name.count > 8 && bytes[name.lowerBound] == UInt8(ascii: "x") && bytes[name].starts(with: "x-chard-".utf8)
    }

    private static func writeProperties(_ raw: RawProperties, _ bytes: [UInt8], _ json: inout [UInt8]) {
        func begin(_ name: String) {
            if json.last != ASCII.openBrace { json.append(ASCII.comma) }
            json.append(contentsOf: name.utf8)
        }
        func text(_ name: String, _ range: Range<Int>?) {
            guard let range else { return }
            begin(name)
            writeText(range, bytes, &json)
        }
        func number(_ name: String, _ value: UInt64?) {
            guard let value else { return }
            begin(name)
            JSONWriter.append(magnitude: value, to: &json)
        }
        text(#""content_type":"#, raw.contentType)
        text(#""content_encoding":"#, raw.contentEncoding)
        number(#""delivery_mode":"#, raw.deliveryMode.map(UInt64.init))
        number(#""priority":"#, raw.priority.map(UInt64.init))
        text(#""correlation_id":"#, raw.correlationID)
        text(#""reply_to":"#, raw.replyTo)
        text(#""expiration":"#, raw.expiration)
        text(#""message_id":"#, raw.messageID)
        number(#""timestamp":"#, raw.timestamp)
        text(#""type":"#, raw.type)
        text(#""user_id":"#, raw.userID)
        text(#""app_id":"#, raw.appID)
        text(#""cluster_id":"#, raw.clusterID)
    }

    /// Appends a JSON string. Text that needs no escapes is copied without making a `String`.
    static func writeText(_ range: Range<Int>, _ bytes: [UInt8], _ json: inout [UInt8]) {
        guard isPlain(range, bytes) else { return JSONWriter.append(AMQPTable.text(bytes, range), to: &json) }
        writePlain(range, bytes, &json)
    }

    private static func writePlain(_ range: Range<Int>, _ bytes: [UInt8], _ json: inout [UInt8]) {
        json.append(ASCII.quote)
        json.append(contentsOf: bytes[range])
        json.append(ASCII.quote)
    }

    private static func isPlain(_ range: Range<Int>, _ bytes: [UInt8]) -> Bool {
        JSONWriter.isPlain(bytes.span.extracting(range))
    }
}
