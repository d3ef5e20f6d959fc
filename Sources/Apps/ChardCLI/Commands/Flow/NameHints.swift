import CeleryWorker
import ChardServices

/// Warns about a task or queue name that is probably misspelled. Such a name is not an error, because its worker may
/// start later.
struct NameHints {
    let celery: Celery

    /// Warns if neither the settings nor a running worker has a task that matches the name or pattern.
    func check(task pattern: String) async {
        let glob = GlobPattern(pattern)
        var names = celery.configuration.catalogue.tasks.map(\.pattern).filter(\.isExact).map(\.text)
        if names.contains(where: glob.matches) { return }

        let replies = (try? await celery.inspect(timeout: .milliseconds(500)).registered()) ?? [:]
        for entry in replies.values.flatMap({ $0.arrayValue ?? [] }) {
            // A worker may add the task's options after a space.
            if let text = entry.stringValue { names.append(String(text.prefix { $0 != " " })) }
        }
        if !names.contains(where: glob.matches) {
            warn("no running worker has a task \"\(pattern)\"", name: pattern, candidates: names)
        }
    }

    /// Warns if neither the settings nor the broker has the queue.
    func check(queue: String) async {
        let names = celery.configuration.catalogue.allQueues.map(\.name)
        guard !names.contains(queue),
            let broker = try? await celery.configuration.connectToBroker(name: "chard pause")
        else { return }
        let exists = (try? await broker.status(of: queue)) != nil
        broker.stop()
        if !exists { warn("the broker has no queue \"\(queue)\"", name: queue, candidates: names) }
    }

    private func warn(_ problem: String, name: String, candidates: [String]) {
        let hint = Suggestion.nearest(to: name, among: candidates).map { "; did you mean \"\($0)\"?" } ?? ""
        StandardError.write("warning: \(problem)\(hint)")
    }
}
