import Foundation

extension KombuMessage {
    /// The priority in raw basic properties. kombu's default is 0.
    package static func priority(of properties: [UInt8]) -> UInt8 {
        var failure: AMQPFormatError?
        return RawProperties(properties, range: properties.indices, failure: &failure).priority ?? 0
    }

    /// Appends a message with kombu's keys. Malformed headers are left out from the first bad entry on.
    ///
    /// - Parameter tag: The delivery tag. It must be unique, because Celery's workers store the message under it.
    package static func write(
        properties: [UInt8],
        body: [UInt8],
        _ route: DeliveryInfo,
        tag: String,
        into json: inout [UInt8]
    ) {
        var failure: AMQPFormatError?
        let raw = RawProperties(properties, range: properties.indices, failure: &failure)

        func append(_ text: String) { json.append(contentsOf: text.utf8) }
        func append(_ key: String, _ text: Range<Int>?) {
            append(key)
            if let text { MessageJSON.writeText(text, properties, &json) } else { append("null") }
        }
        func append(_ key: String, ifPresent text: Range<Int>?) { if text != nil { append(key, text) } }
        func append(_ key: String, ifPresent number: UInt64?) {
            guard let number else { return }
            append(key)
            JSONWriter.append(magnitude: number, to: &json)
        }

        json.reserveCapacity(json.count + body.count / 3 * 4 + properties.count + 512)
        append(#"{"body": ""#)
        json.append(contentsOf: Data(body).base64EncodedData())
        append(#"", "content-encoding": "#, raw.contentEncoding)
        append(#", "content-type": "#, raw.contentType)
        append(#", "headers": {"#)
        let customProperties = MessageJSON.writeEntries(raw.headers ?? 0..<0, properties, keepingOwn: true, &json)

        append(#"}, "properties": {"body_encoding": "base64", "delivery_tag": "#)
        JSONWriter.append(tag, to: &json)
        append(#", "priority": "#, ifPresent: UInt64(raw.priority ?? 0))
        append(#", "delivery_mode": "#, ifPresent: raw.deliveryMode.map(UInt64.init))
        append(#", "correlation_id": "#, ifPresent: raw.correlationID)
        append(#", "reply_to": "#, ifPresent: raw.replyTo)
        append(#", "expiration": "#, ifPresent: raw.expiration)
        append(#", "message_id": "#, ifPresent: raw.messageID)
        append(#", "timestamp": "#, ifPresent: raw.timestamp)
        append(#", "type": "#, ifPresent: raw.type)
        append(#", "user_id": "#, ifPresent: raw.userID)
        append(#", "app_id": "#, ifPresent: raw.appID)
        append(#", "cluster_id": "#, ifPresent: raw.clusterID)
        if let customProperties { MessageJSON.writeEntries(customProperties, properties, keepingOwn: true, &json) }
        // This comes last, because the script that marks a message as redelivered looks for the last key of this name.
        append(#", "delivery_info": {"exchange": "#)
        JSONWriter.append(route.exchange, to: &json)
        append(#", "routing_key": "#)
        JSONWriter.append(route.routingKey, to: &json)
        append("}}}")
    }
}
