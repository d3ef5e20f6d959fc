import CeleryProtocol
import ChardDurableProcesses
import OrderedCollections
import Synchronization

/// A process that somebody asks for.
package struct ProcessStart: Sendable {
    package var name: String
    /// nil: the latest release.
    package var version: VersionRange?
    package var input: CeleryMap
    package var project: String?
    /// Whether a client waits for its end under its id, as for a task's.
    package var replies = false
    var parent: ProcessState.Parent?

    package init(_ name: String, version: VersionRange? = nil, input: CeleryMap = [:], project: String? = nil) {
        (self.name, self.version, self.input, self.project) = (name, version, input, project)
    }
}

/// What is wanted of one process, and who waits until it is done.
final class ProcessRequest: Sendable {
    enum Wish: Sendable {
        case start(ProcessStart)
        case command(ProcessCommand)
    }

    typealias Answer = Result<ProcessState.Status, any Error>

    let process: String
    let wish: Wish
    /// Whether it waits for a database that is away, as reports do; people want to know.
    let isPatient: Bool
    private let waiter = Mutex<(continuation: CheckedContinuation<Answer, Never>?, answer: Answer?)>((nil, nil))

    init(_ process: String, _ wish: Wish, isPatient: Bool) {
        (self.process, self.wish, self.isPatient) = (process, wish, isPatient)
    }

    /// Nobody waits for the answer any more.
    var isAnswered: Bool { waiter.withLock { $0.answer != nil } }

    func answer(_ answer: Answer) {
        let continuation = waiter.withLock { waiter in
            guard waiter.answer == nil else { return CheckedContinuation<Answer, Never>?.none }
            waiter.answer = answer
            defer { waiter.continuation = nil }
            return waiter.continuation
        }
        continuation?.resume(returning: answer)
    }

    func wait() async throws -> ProcessState.Status {
        let answer = await withTaskCancellationHandler {
            await withCheckedContinuation { continuation in
                let known = waiter.withLock { waiter in
                    if waiter.answer == nil { waiter.continuation = continuation }
                    return waiter.answer
                }
                if let known { continuation.resume(returning: known) }
            }
        } onCancel: {
            self.answer(.failure(CancellationError()))
        }
        return try answer.get()
    }
}
