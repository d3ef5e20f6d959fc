extension SettingsCheck {
    /// Adds held tasks to the findings about queues. A pause is deliberate, so it is a note and not a problem.
    package static func adding(_ held: HeldCounts, to findings: [Finding]) -> [Finding] {
        let paused = Set(held.pauses.filter(\.pause.isOfWholeQueue).compactMap(\.pause.queue))
        var findings = findings
        for (queue, counts) in held.queues.sorted(by: { $0.key < $1.key }) {
            let subject = "queue \(queue)"
            let summary = summary(of: counts)
            let index = findings.firstIndex { $0.subject == subject }
            if paused.contains(queue) {
                // A paused queue has no consumer, but starting a worker would not help, so this replaces that advice.
                let finding = Finding(.note, subject, "the queue is paused" + (summary.isEmpty ? "" : ": \(summary)"))
                if let index {
                    findings[index] = finding
                } else {
                    findings.append(finding)
                }
            } else if !summary.isEmpty, let index {
                findings[index].text = "\(summary), \(findings[index].text)"
            } else if !summary.isEmpty {
                findings.append(Finding(.ok, subject, summary))
            }
        }
        return findings + held.pauses.map(finding(about:))
    }

    /// The counts that are not zero, as in `3 paused, 1 waiting for a slot`.
    private static func summary(of counts: HeldCounts.Counts) -> String {
        let parts: [(count: Int, state: String)] = [
            (counts.paused, "paused"),
            (counts.waitingForSlot, "waiting for a slot"),
            (counts.waitingForRate, "waiting for a rate limit"),
            (counts.waitingForServer, "waiting for a server"),
            (counts.waitingForWorker, "waiting for their turn"),
            (counts.released, "released and waiting for a worker"),
        ]
        return parts.filter { $0.count > 0 }.map { "\($0.count) \($0.state)" }.joined(separator: ", ")
    }

    private static func finding(about held: HeldCounts.Paused) -> Finding {
        let pause = held.pause
        var text = "\(pause.subject): \(held.count) held since \(pause.since.iso.prefix(19))Z"
        if !pause.who.isEmpty { text += " by \(pause.who)" }
        if !pause.reason.isEmpty { text += " (\(pause.reason))" }
        return Finding(.note, "pause \(pause.id)", "\(text); to end it, run `chard resume \(pause.id)`")
    }
}
