import CeleryProtocol
import Testing

@testable import ChardConfig
@testable import ChardEngine
@testable import ChardSettings

/// Python has stored the state and continued the workflow, so the worker must not do so again.
struct PythonJobResultTests {
    private func plan(_ end: PythonJobResult, _ delivery: DeliveryMode = .atLeastOnce) -> SettlementPlan {
        SettlementPlan(end.report.outcome, end.report.record ?? .init(), delivery: delivery, keepsRejected: true)
    }

    @Test(arguments: [PythonJobResult.Kind.succeeded, .failed, .retried, .ignored, .revoked])
    func onlyTheAcknowledgementIsLeft(_ kind: PythonJobResult.Kind) {
        let plan = plan(PythonJobResult(kind))
        guard case .none = plan.publication, case .nothing = plan.storing else {
            Issue.record("\(plan)")
            return
        }
        #expect(plan.report == nil)
        #expect(plan.answer == .acknowledge)
    }

    @Test func aResultThatIsHandedOverIsStored() {
        var end = PythonJobResult(.succeeded)
        end.result = Array("3".utf8)
        guard case .state(.success, end.result, nil) = plan(end).storing else {
            Issue.record("it is not stored")
            return
        }
    }

    @Test func anAcknowledgedMessageCannotBeRequeued() {
        #expect(plan(PythonJobResult(.rejected, answer: .requeue)).answer == .requeue)
        #expect(plan(PythonJobResult(.rejected, answer: .requeue), .atMostOnce).answer == .none)
        // The early acknowledgement is sent only when a child gets the task.
        let unstarted = SettlementPlan(.notStarted, delivery: .atMostOnce, ignoresResult: false, keepsRejected: true)
        #expect(unstarted.answer == .requeue)
    }

    @Test func onlyALostProcessIsACrash() {
        #expect(!PythonJobResult(.rejected, answer: .requeue).report.outcome.isCrash)
        #expect(PythonJobResult(.failed, answer: .requeue).report.outcome.isCrash)
    }

    @Test func aFrameThatIsCutShortIsNoEnd() {
        var writer = PoolFrameWriter(PythonJobResult.Kind.retried.rawValue)
        writer.add(UInt8(0))
        writer.add(UInt32(7))
        for text in ["OSError()", "Traceback", ""] { writer.add(text) }
        var whole = PoolFrameReader(writer.bytes)
        let end = PythonJobResult(&whole)
        #expect(end?.delay == .seconds(7) && end?.text == "OSError()" && end?.traceback == "Traceback")
        for length in 0..<writer.bytes.count {
            var part = PoolFrameReader(Array(writer.bytes[..<length]))
            #expect(PythonJobResult(&part) == nil)
        }
    }
}
