import CeleryProtocol
import OrderedCollections
import Synchronization

/// What a producer knows of the tasks that its process has registered.
package final class TaskDirectory: Sendable {
    package init() {}

    struct Entry: Sendable {
        var options: TaskOptions
        var parameterNames: [String] = []
        var defaults: CeleryMap = [:]
    }

    private let entries = Mutex<[String: Entry]>([:])
    private let hasUnique = Atomic(false)

    package func add(_ name: String, options: TaskOptions, parameterNames: [String], defaults: CeleryMap = [:]) {
        if options.unique != nil { hasUnique.store(true, ordering: .relaxed) }
        entries.withLock { $0[name] = Entry(options: options, parameterNames: parameterNames, defaults: defaults) }
    }

    var hasUniqueTasks: Bool { hasUnique.load(ordering: .relaxed) }

    /// Every Celery app has Celery's own tasks, even if it only sends.
    subscript(name: String) -> Entry? {
        if let entry = entries.withLock({ $0[name] }) { return entry }
        return name.hasPrefix("celery.")
            ? Entry(options: TaskOptions(ignoreResult: name == "celery.chord_unlock")) : nil
    }
}
