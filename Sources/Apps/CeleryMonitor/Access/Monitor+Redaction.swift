import CeleryProtocol
import CeleryWorker
import ChardHistory
import ChardMonitorModel
import ChardRedis
import OrderedCollections
import ProcessEngine

extension WorkerConfiguration {
    /// The redaction for the command line, which redacts as the monitor does.
    package var redaction: Redaction { section(MonitorSettings.self).redaction(for: self) }
}

extension MonitorSettings {
    func redaction(for configuration: WorkerConfiguration) -> Redaction {
        // Fingerprints are keyed with these passwords. Whoever has them can read the real values from the broker
        // anyway.
        let passwords = [configuration.broker.urls.first?.password, configuration.resultBackend.url?.password]
        return Redaction(redactedFields, fingerprintKey: passwords.compactMap(\.self).joined(separator: " "))
    }
}

extension AuditEntry: Redactable {
    /// Users type parts of an entry, and error messages repeat what they typed.
    package func redacted(_ redaction: Redaction) -> AuditEntry {
        var shown = self
        shown.subject = redaction.text(subject)
        shown.details = redaction.text(details)
        shown.outcome = redaction.text(outcome)
        return shown
    }
}

extension Monitor {
    func redacted(_ engine: ProcessEngine) -> RedactedProcesses { RedactedProcesses(engine, redaction) }

    /// The redaction for a stored result, which also removes the values of its task's secret arguments if they are
    /// known.
    func redaction(for meta: ResultMeta?) -> Redaction {
        guard let meta else { return redaction }
        let base = redaction.hiding(secrets[meta.taskID])
        guard let extended = meta.extended else { return base }
        return base.hidingSecrets(args: extended.args, kwargs: extended.kwargs, of: extended.name)
    }

    /// Celery copies a task's error to the rest of its chain, and to its chord's body. This removes that task's secrets
    /// from the copy, or withholds the copy's message if they are unknown.
    func withoutCopiedSecrets(_ meta: ResultMeta) async -> ResultMeta {
        guard redaction.isEnabled, meta.status == .failure, var exception = meta.exception,
            (try? await history.task(meta.taskID))?.started == nil
        else { return meta }

        let time = meta.doneAt?.secondsSince1970 ?? now
        let origins = (try? await history.possibleOrigins(of: exception, at: time)) ?? []
        var shown = meta
        for origin in origins {
            let redaction = redaction.hiding(secrets[origin.id])
            guard !redaction.lacksSecrets(of: origin) else {
                exception.message = [.string(Redaction.mark)]
                shown.result = exception.value
                shown.traceback = meta.traceback.map { Redaction.withheld($0, "traceback") }
                break
            }
            shown.result = redaction.value(shown.result)
            shown.traceback = redaction.text(shown.traceback)
        }
        return shown
    }
}
