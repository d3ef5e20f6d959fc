import CeleryProtocol

/// The signatures of a typed workflow.
///
/// In Celery's chains, a group of one task is replaced by that task, and an empty group is left out. The next task
/// would then not get a list, so a group with a task after it is always written as a chord.
struct WorkflowPlan: Sendable {
    /// The elements of the chain. An encoding error is kept until the workflow is sent, so that building needs no
    /// `try`.
    private let links: Result<[Signature], any Error>

    init(_ signature: () throws -> Signature) { links = Result { [try signature()] } }

    private init(links: () throws -> [Signature]) { self.links = Result(catching: links) }

    var signature: Signature {
        get throws {
            let links = try links.get()
            return links.count == 1 ? links[0] : try Signature.chain(links)
        }
    }

    func followed(by next: WorkflowPlan) -> WorkflowPlan {
        WorkflowPlan(links: { try links.get() + next.links.get() })
    }

    func changingLast(_ change: (Signature) throws -> Signature) -> WorkflowPlan {
        WorkflowPlan(links: {
            var links = try links.get()
            links.append(try change(links.removeLast()))
            return links
        })
    }

    func onError(_ errback: () throws -> Signature) -> WorkflowPlan {
        WorkflowPlan { try signature.onError(errback()) }
    }

    static func group(_ members: [WorkflowPlan]) -> WorkflowPlan {
        WorkflowPlan { Signature.group(try members.map { try $0.signature }) }
    }

    static func chord(_ header: [WorkflowPlan], body: WorkflowPlan) -> WorkflowPlan {
        WorkflowPlan { Signature.chord(try header.map { try $0.signature }, body: try body.signature) }
    }
}
