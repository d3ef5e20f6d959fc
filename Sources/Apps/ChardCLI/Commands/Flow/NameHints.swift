import CeleryWorker
import ChardServices

/// Warns about a name that is probably misspelt. It is not an error, because its worker may start later.
struct NameHints {
    let celery: Celery

    /// - Parameter pattern: A task name or a pattern.
    func check(task pattern: String) async {
        let glob = GlobPattern(pattern)
        var names = celery.configuration.catalogue.tasks.map(\.pattern).filter(\.isExact).map(\.text)
        if names.contains(where: glob.matches) { return }
        let replies = (try? await celery.inspect(timeout: .milliseconds(500)).registered()) ?? [:]
        for entry in replies.values.flatMap({ $0.arrayValue ?? [] }) {
            // A worker may add the task's options after a space.
            if let text = entry.stringValue { names.append(String(text.prefix { $0 != " " })) }
        }
        if !names.contains(where: glob.matches) { warn("no running worker has a task \"\(pattern)\"", pattern, names) }
    }

    func check(queue: String) async {
        let names = celery.configuration.catalogue.allQueues.map(\.name)
        guard !names.contains(queue),
            let broker = try? await celery.configuration.connectToBroker(name: "chard pause")
        else { return }
        let exists = (try? await broker.status(of: queue)) != nil
        broker.stop()
        if !exists { warn("the broker has no queue \"\(queue)\"", queue, names) }
    }

    private func warn(_ problem: String, _ name: String, _ known: [String]) {
        let hint = Suggestion.nearest(to: name, among: known).map { "; did you mean \"\($0)\"?" } ?? ""
        StandardError.write("warning: \(problem)\(hint)")
    }
}
