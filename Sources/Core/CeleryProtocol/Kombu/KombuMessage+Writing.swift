import Foundation

extension KombuMessage {
    /// The priority in raw basic properties. kombu's default is 0.
    package static func priority(of properties: [UInt8]) -> UInt8 {
        var failure: AMQPFormatError?
        return RawProperties(properties, range: properties.indices, failure: &failure).priority ?? 0
    }

    /// Appends a message with kombu's keys. Malformed headers are left out from the first bad entry on.
    ///
    /// - Parameter tag: Celery's workers keep the message under it, so it must be unique.
    package static func write(
        properties: [UInt8],
        body: [UInt8],
        _ route: DeliveryInfo,
        tag: String,
        into json: inout [UInt8]
    ) {
        var failure: AMQPFormatError?
        let raw = RawProperties(properties, range: properties.indices, failure: &failure)
        func put(_ text: String) { json.append(contentsOf: text.utf8) }
        func put(_ key: String, _ text: Range<Int>?) {
            put(key)
            if let text { MessageJSON.writeText(text, properties, &json) } else { put("null") }
        }
        func put(_ key: String, ifAny text: Range<Int>?) { if text != nil { put(key, text) } }
        func put(_ key: String, ifAny number: UInt64?) {
            guard let number else { return }
            put(key)
            JSONWriter.append(magnitude: number, to: &json)
        }
        json.reserveCapacity(json.count + body.count / 3 * 4 + properties.count + 512)
        put(#"{"body": ""#)
        json.append(contentsOf: Data(body).base64EncodedData())
        put(#"", "content-encoding": "#, raw.contentEncoding)
        put(#", "content-type": "#, raw.contentType)
        put(#", "headers": {"#)
        let custom = MessageJSON.writeEntries(raw.headers ?? 0..<0, properties, keepingOwn: true, &json)
        put(#"}, "properties": {"body_encoding": "base64", "delivery_tag": "#)
        JSONWriter.append(tag, to: &json)
        put(#", "priority": "#, ifAny: UInt64(raw.priority ?? 0))
        put(#", "delivery_mode": "#, ifAny: raw.deliveryMode.map(UInt64.init))
        put(#", "correlation_id": "#, ifAny: raw.correlationID)
        put(#", "reply_to": "#, ifAny: raw.replyTo)
        put(#", "expiration": "#, ifAny: raw.expiration)
        put(#", "message_id": "#, ifAny: raw.messageID)
        put(#", "timestamp": "#, ifAny: raw.timestamp)
        put(#", "type": "#, ifAny: raw.type)
        put(#", "user_id": "#, ifAny: raw.userID)
        put(#", "app_id": "#, ifAny: raw.appID)
        put(#", "cluster_id": "#, ifAny: raw.clusterID)
        if let custom { MessageJSON.writeEntries(custom, properties, keepingOwn: true, &json) }
        // Last, because the script that marks a message as redelivered looks for the last key of this name.
        put(#", "delivery_info": {"exchange": "#)
        JSONWriter.append(route.exchange, to: &json)
        put(#", "routing_key": "#)
        JSONWriter.append(route.routingKey, to: &json)
        put("}}}")
    }
}
