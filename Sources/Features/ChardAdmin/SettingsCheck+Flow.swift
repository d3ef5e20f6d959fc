extension SettingsCheck {
    /// Adds held tasks to the findings about queues. A pause is deliberate, so it is a note and not a problem.
    package static func adding(_ held: HeldCounts, to findings: [Finding]) -> [Finding] {
        let paused = Set(held.pauses.filter(\.pause.isOfWholeQueue).compactMap(\.pause.queue))
        var findings = findings
        for (queue, counts) in held.queues.sorted(by: { $0.key < $1.key }) {
            let subject = "queue \(queue)"
            let parts = [
                (counts.paused, "paused"), (counts.waitingForSlot, "waiting for a slot"),
                (counts.waitingForRate, "waiting for a rate limit"),
                (counts.waitingForWorker, "waiting for their turn"),
                (counts.released, "released and waiting for a worker"),
            ].filter { $0.0 > 0 }.map { "\($0) \($1)" }.joined(separator: ", ")
            let place = findings.firstIndex { $0.subject == subject }
            if paused.contains(queue) {
                // It has no consumer, but starting a worker would not help.
                let finding = Finding(.note, subject, "the queue is paused" + (parts.isEmpty ? "" : ": \(parts)"))
                if let place { findings[place] = finding } else { findings.append(finding) }
            } else if !parts.isEmpty, let place {
                findings[place].text = "\(parts), \(findings[place].text)"
            } else if !parts.isEmpty {
                findings.append(Finding(.ok, subject, parts))
            }
        }
        return findings
            + held.pauses.map { held in
                let pause = held.pause
                let text =
                    "\(pause.subject): \(held.count) held since \(pause.since.iso.prefix(19))Z"
                    + (pause.who.isEmpty ? "" : " by \(pause.who)") + (pause.reason.isEmpty ? "" : " (\(pause.reason))")
                return Finding(.note, "pause \(pause.id)", "\(text); to end it, run `chard resume \(pause.id)`")
            }
    }
}
