import CeleryProtocol
import ChardMonitorModel
import OrderedCollections

/// Puts the limits that a task declares into words.
extension FlowPage.DeclaredRow {
    /// Returns nil for a task without limits.
    init?(_ task: TaskDescription) {
        let descriptions: [String?] = [
            task.flow["concurrency"].flatMap(Self.concurrencyText),
            task.flow["throttle"].map(Self.throttleText),
            task.flow["fair"].map { "fair\(Self.keyText($0, preposition: "by"))" },
            task.flow["unique"].map(Self.uniqueText),
            task.flow["debounce"].flatMap(Self.debounceText),
            task.options["rate_limit"]?.stringValue.map { "rate limit \($0)" },
        ]
        let parts = descriptions.compactMap(\.self)
        guard !parts.isEmpty else { return nil }
        self.init(
            taskName: task.name,
            taskPath: TaskNamePage.link(task.name),
            limits: Format.short(parts.joined(separator: " · "), 500)
        )
    }

    private static func concurrencyText(_ rule: CeleryValue) -> String? {
        guard let limit = rule["limit"]?.intValue else { return nil }
        return "concurrency \(Format.count(limit))\(keyText(rule, preposition: "per"))\(sharedNameText(rule))"
    }

    private static func throttleText(_ rule: CeleryValue) -> String {
        let rates = (rule["rate"]?.arrayValue ?? []).compactMap(\.stringValue).joined(separator: " and ")
        var text = rates.isEmpty ? "throttle" : "throttle \(rates)"
        text += keyText(rule, preposition: "per")
        if let argument = rule["cost"]?.stringValue {
            text += ", cost \(argument)"
        } else if let cost = rule["cost"]?.intValue, cost != 1 {
            text += ", cost \(Format.count(cost))"
        }
        return text + sharedNameText(rule)
    }

    private static func uniqueText(_ rule: CeleryValue) -> String {
        let text = "unique\(keyText(rule, preposition: "by"))"
        switch rule["while"]?.stringValue ?? "" {
        case "": return text
        case "period": return text + (durationText(rule["for"]).map { " for \($0)" } ?? "")
        case let stage: return "\(text) while \(stage)"
        }
    }

    private static func debounceText(_ rule: CeleryValue) -> String? {
        guard let wait = durationText(rule["wait"]) else { return nil }
        let limit = durationText(rule["at_most"]).map { ", at most \($0)" } ?? ""
        return "debounce \(wait)\(keyText(rule, preposition: "per"))\(limit)"
    }

    /// The rule's key with a leading space, such as ` per customer_id`. It is empty for a rule without a key.
    private static func keyText(_ rule: CeleryValue, preposition: String) -> String {
        let names = rule["key"]?.arrayValue?.compactMap(\.stringValue) ?? []
        return names.isEmpty ? "" : " \(preposition) \(names.joined(separator: ", "))"
    }

    private static func sharedNameText(_ rule: CeleryValue) -> String {
        rule["name"]?.stringValue.map { ", shared as \($0)" } ?? ""
    }

    private static func durationText(_ seconds: CeleryValue?) -> String? { Format.duration(seconds?.doubleValue) }
}
