import CeleryWorker
import ChardAdmin
import ChardAlerts
import ChardMonitorModel

extension FindingRules {
    /// The alerts that tasks cause by waiting for a server.
    private static let symptomsOfWaiting: Set = [
        OldestMessageRule.name, ParkedTasksRule.name, QueueStalledRule.name, NoProgressRule.name,
    ]

    /// One finding for each server that tasks wait for. Counts that could not be renewed name no server.
    static func bottlenecks(held: HeldCounts, broker: BrokerPicture) -> [Finding] {
        guard held.problem == nil else { return [] }
        return held.queuesByBottleneck.map { bottleneck, queues in
            let count = queues.reduce(0) { $0 &+ held[$1].waitingForServer &+ (broker.queue($1)?.ready ?? 0) }
            let subject = "\(queues.count == 1 ? "queue" : "queues") \(list(queues))"
            let isBusy = bottleneck.cause == .busy
            return Finding(
                // A short backlog stays in the workers.
                severity: isBusy && count == 0 ? .note : .warning,
                text: isBusy
                    ? "The bottleneck of \(subject) is \(bottleneck.server)."
                    : "Tasks of \(subject) wait for \(bottleneck.server), which is unavailable.",
                advice: "\(bottleneck.remedySentence) More workers will not help.",
                link: Section.flow.path,
                messages: count,
                explains: symptomsOfWaiting,
                queues: Set(queues)
            )
        }
    }
}

extension Bottleneck {
    var remedySentence: String { remedy.prefix(1).uppercased() + remedy.dropFirst() + "." }
}

extension Monitor {
    var bottleneckFindings: [Finding] { FindingRules.bottlenecks(held: holds.current, broker: broker.picture) }
}
