import CeleryProtocol
import OrderedCollections

extension PythonHelper {
    /// Lets the main process build the messages that Swift code sends to the app's tasks, such as the steps of durable
    /// processes. That needs no second import, and follows reloads.
    func buildMessages(for celery: Celery) {
        guard let app = celery.configuration.python else { return }
        let swiftTasks = Set(celery.registry.all.filter { $0.python == nil }.map(\.name))
        celery.setAppSender(
            AppSender(app, swiftTasks: swiftTasks) { try await value("build_all", ["calls": .array($0)]) }
        )
    }
}
