import CeleryProtocol
import Testing

@testable import CeleryWorker
@testable import ChardConfig
@testable import ChardEngine

/// Python has stored the state and continued the workflow, so the worker must not do so again.
struct PythonEndTests {
    private func plan(_ end: PythonEnd, _ delivery: DeliveryMode = .atLeastOnce) -> SettlementPlan {
        SettlementPlan(end.report.outcome, end.report.record ?? .init(), delivery: delivery, keepsRejected: true)
    }

    @Test(arguments: [PythonEnd.Kind.succeeded, .failed, .retried, .ignored, .revoked])
    func onlyTheAcknowledgementIsLeft(_ kind: PythonEnd.Kind) {
        let plan = plan(PythonEnd(kind))
        guard case .none = plan.publication, case .nothing = plan.storing else {
            Issue.record("\(plan)")
            return
        }
        #expect(plan.report == nil)
        #expect(plan.answer == .acknowledge)
    }

    @Test func aResultThatIsHandedOverIsStored() {
        var end = PythonEnd(.succeeded)
        end.result = Array("3".utf8)
        guard case .state(.success, end.result, nil) = plan(end).storing else {
            Issue.record("it is not stored")
            return
        }
    }

    @Test func anAcknowledgedMessageCannotBeRequeued() {
        #expect(plan(PythonEnd(.rejected, answer: .requeue)).answer == .requeue)
        #expect(plan(PythonEnd(.rejected, answer: .requeue), .atMostOnce).answer == .none)
        // The early acknowledgement is sent only when a child gets the task.
        let unstarted = SettlementPlan(.notStarted, delivery: .atMostOnce, ignoresResult: false, keepsRejected: true)
        #expect(unstarted.answer == .requeue)
    }

    @Test func onlyALostProcessIsACrash() {
        #expect(!PythonEnd(.rejected, answer: .requeue).report.outcome.isCrash)
        #expect(PythonEnd(.failed, answer: .requeue).report.outcome.isCrash)
    }

    @Test func aFrameThatIsCutShortIsNoEnd() {
        var writer = PoolFrameWriter(PythonEnd.Kind.retried.rawValue)
        writer.add(UInt8(0))
        writer.add(UInt32(7))
        for text in ["OSError()", "Traceback", ""] { writer.add(text) }
        var whole = PoolFrameReader(writer.bytes)
        let end = PythonEnd(&whole)
        #expect(end?.delay == .seconds(7) && end?.text == "OSError()" && end?.traceback == "Traceback")
        for length in 0..<writer.bytes.count {
            var part = PoolFrameReader(Array(writer.bytes[..<length]))
            #expect(PythonEnd(&part) == nil)
        }
    }
}
