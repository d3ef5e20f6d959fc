import ChardHistory
import ChardMonitorModel

/// A decision of the autoscaler, as a row of a table.
struct DecisionRow: Sendable {
    var decisionKey: String
    var time: FormattedTime
    var decidedFor: String
    var change: String
    var rule: String
    var why: String
    var outcome: String
    var outcomeKind: String
    var failure: String?
    var measured: [ScaledServiceRow.Measure]

    init(_ decision: DecisionRecord, now: Double) {
        decisionKey = "\(decision.time) \(decision.service)"
        time = Format.time(decision.time, now: now)
        decidedFor = decision.service
        change = "\(Format.count(decision.from)) → \(Format.count(decision.to))"
        rule = decision.rule
        why = decision.reason
        failure = decision.error
        measured = ScaledServiceRow.measures(decision.metrics)
        (outcome, outcomeKind) =
            if decision.error != nil {
                ("failed", "critical")
            } else if decision.isApplied {
                ("done", "good")
            } else if decision.isDryRun {
                ("dry run", "note")
            } else {
                ("refused", "warning")
            }
    }
}
