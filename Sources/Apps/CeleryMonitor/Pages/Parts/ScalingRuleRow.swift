import ChardMonitorModel

/// When a service gets more or fewer replicas, as a row of a table.
struct ScalingRuleRow: Sendable {
    var ruledService: String
    /// `waiting > 200, CPU > 80 %`.
    var more: String
    var fewer: String
    /// `1 min up, 5 min down`.
    var pauses: String

    /// Nil: the autoscaler does not tell its rules.
    init?(_ service: ScaledService) {
        guard !service.rules.isEmpty else { return nil }
        let rules = ScaledServiceRow.sorted(service.rules.filter { $0.key != "cooldown" })
        func text(_ side: String, _ sign: String) -> String {
            let limits = rules.compactMap { name, limits in
                limits[side].map { "\(ScaledServiceRow.label(name)) \(sign) \(ScaledServiceRow.text($0, of: name))" }
            }
            return limits.isEmpty ? "–" : limits.joined(separator: side == "up" ? " or " : " and ")
        }
        ruledService = service.name
        (more, fewer) = (text("up", ">"), text("down", "<"))
        let cooldown = service.rules["cooldown"] ?? [:]
        pauses = ["up", "down"].compactMap { side in cooldown[side].map { "\(Format.duration($0)) \(side)" } }
            .joined(separator: ", ")
    }
}
