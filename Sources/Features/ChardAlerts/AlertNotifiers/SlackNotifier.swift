import CeleryProtocol
import ChardIO
import OrderedCollections

/// Posts to Slack's incoming webhook (https://api.slack.com/messaging/webhooks).
struct SlackNotifier: AlertNotifier {
    let settings: AlertSettings.Webhook

    var name: String { "slack" }
    var destination: String { HTTPPost.host(settings.url) }

    func send(_ notice: AlertNotice) async throws -> String? {
        try await HTTPPost.json(JSONWriter.bytes(.map(Self.message(notice))), to: settings)
        return nil
    }

    /// Slack shows `text` in notifications. A block takes 3000 characters.
    static func message(_ notice: AlertNotice) -> CeleryMap {
        let text = notice.lines.map(Escape.slack).joined(separator: "\n")
        let header = String(String.UnicodeScalarView(notice.title.unicodeScalars.prefix(150)))
        return [
            "text": .string(Escape.slack(notice.title)),
            "blocks": [
                ["type": "header", "text": ["type": "plain_text", "text": .string(header)]],
                ["type": "section", "text": ["type": "mrkdwn", "text": .string(cut(text))]],
            ],
        ]
    }

    private static func cut(_ text: String) -> String {
        text.unicodeScalars.count > 2900
            ? String(String.UnicodeScalarView(text.unicodeScalars.prefix(2900))) + "…" : text
    }
}
