import CeleryWorker
import ChardAdmin
import ProcessEngine

/// The part of `chard check` for the process database.
enum CheckProcesses {
    /// Checks that the database can be used. There are no findings if `processes.url` is not set.
    static func findings(_ configuration: WorkerConfiguration) async -> [SettingsCheck.Finding] {
        guard let url = configuration.section(ProcessSettings.self).url else { return [] }
        let celery = Celery(configuration: configuration.quiet)
        defer { celery.close() }

        let engine = ProcessEngine(celery, url)
        let finding: SettingsCheck.Finding
        do {
            finding = .init(.ok, "processes", try await engine.check())
        } catch {
            finding = .init(.problem, "processes", "\(error)")
        }
        await engine.close()
        return [finding]
    }
}
