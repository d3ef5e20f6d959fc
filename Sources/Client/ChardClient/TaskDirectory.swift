import CeleryProtocol
import OrderedCollections
import Synchronization

/// The options and parameters of the tasks that this process has registered, which a sender needs to build their
/// messages.
package final class TaskDirectory: Sendable {
    struct Entry: Sendable {
        var options: TaskOptions
        var parameterNames: [String] = []
        var defaults: CeleryMap = [:]
    }

    private let entries = Mutex<[String: Entry]>([:])
    private let hasUnique = Atomic(false)

    package init() {}

    package func add(_ name: String, options: TaskOptions, parameterNames: [String], defaults: CeleryMap = [:]) {
        if options.unique != nil { hasUnique.store(true, ordering: .relaxed) }
        entries.withLock { $0[name] = Entry(options: options, parameterNames: parameterNames, defaults: defaults) }
    }

    /// Whether any registered task is unique. Reading this takes no lock.
    var hasUniqueTasks: Bool { hasUnique.load(ordering: .relaxed) }

    /// Looks up a task. Celery's built-in tasks always have an entry, because every Celery app has them.
    subscript(name: String) -> Entry? {
        if let entry = entries.withLock({ $0[name] }) { return entry }
        guard name.hasPrefix("celery.") else { return nil }
        return Entry(options: TaskOptions(ignoreResult: name == "celery.chord_unlock"))
    }
}
