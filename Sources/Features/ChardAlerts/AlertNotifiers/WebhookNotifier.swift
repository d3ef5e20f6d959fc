import CeleryProtocol
import ChardIO
import Foundation
import OrderedCollections

/// Posts alerts as JSON:
///
/// ```json
/// {"version": 1, "id": "…", "time": 1764000000.0, "title": "Chard: …", "link": "https://chard.example/alerts",
///  "test": false,
///  "firing": [{"rule": "no-consumer", "subject": "orders", "severity": "critical", "text": "…", "advice": "…",
///              "since": 1764000000.0, "is_acknowledged": false}],
///  "resolved": [{"rule": "…", "subject": "…", "severity": "…", "text": "…", "fired": 1.0, "resolved": 2.0}],
///  "more": 0}
/// ```
///
/// One that is told again, because nobody knows whether it arrived, has the same `id`. With a secret,
/// `X-Chard-Signature` is `sha256=` and the HMAC-SHA256 of the body in hexadecimal digits.
struct WebhookNotifier: AlertNotifier {
    let settings: AlertSettings.Webhook

    var name: String { "webhook" }
    var destination: String { HTTPPost.host(settings.url) }

    func send(_ notice: AlertNotice) async throws -> String? {
        let body = JSONWriter.bytes(.map(Self.map(notice)))
        var headers: [(String, String)] = []
        if let secret = settings.secret {
            headers.append(("X-Chard-Signature", "sha256=\(Self.signature(body, secret))"))
        }
        try await HTTPPost.json(body, to: settings, headers: headers)
        return nil
    }

    static func signature(_ body: [UInt8], _ secret: String) -> String {
        Digest.hex(Digest.hmac(body, key: Array(secret.utf8)))
    }

    static func map(_ notice: AlertNotice) -> CeleryMap {
        let broker: CeleryMap = notice.broker.map { ["broker": .string($0)] } ?? [:]
        return broker.merging([
            "version": 1, "id": .string(notice.id), "time": .double(notice.time), "title": .string(notice.title),
            "link": notice.link.map(CeleryValue.string) ?? .null, "test": .bool(notice.isTest),
            "firing": .array(notice.fired.map { .map($0.map) }),
            "resolved": .array(notice.resolved.map { .map($0.map) }), "more": .int(notice.more),
        ]) { $1 }
    }
}

extension PastAlert {
    package var map: CeleryMap {
        [
            "rule": .string(rule), "subject": .string(subject), "severity": .string("\(severity)"),
            "text": .string(text), "fired": .double(fired), "resolved": .double(resolved),
        ]
    }
}

extension FiringAlert {
    package var map: CeleryMap {
        [
            "rule": .string(rule), "subject": .string(subject), "severity": .string("\(severity)"),
            "text": .string(text), "advice": .string(advice), "since": .double(since),
            "is_acknowledged": .bool(isAcknowledged),
        ]
    }
}
