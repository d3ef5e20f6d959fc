import CeleryProtocol
import ChardRedis
import ChardTestSettings
import Logging
import Testing

@testable import ChardClient
@testable import ChardEngine

struct GateErrorTests {
    private func verdict(after error: any Error) throws -> Verdict {
        let troubles = FailureTracker(logger: Logger(label: "test"))
        return Verdict(after: error, checking: TestRun.make(try TaskMessage.sample { _ in }), troubles)
    }

    @Test func aServerOrAPythonProcessThatMayComeBackIsWaitedFor() throws {
        var errors: [any Error] = [RedisError.closed, RedisError.authenticationRefused(endpoint: "r", message: "no")]
        for cause in [PythonHelper.Failure.Cause.outage, .unknown, .shutdown] {
            errors.append(PythonHelper.Failure(description: "gone", cause: cause))
        }
        for error in errors {
            guard case .wait(.here) = try verdict(after: error) else {
                Issue.record("\(error) has ended the message")
                continue
            }
        }
    }

    @Test func aFinalErrorEndsTheMessageWithItsReason() throws {
        let error = PythonHelper.Failure(description: "unreadable", cause: .request)
        guard case .refuse(let refusal) = try verdict(after: error) else {
            Issue.record("the message waits")
            return
        }
        #expect(refusal.reason == .invalid && refusal.sender?.state == .failure)
        #expect(refusal.text.hasSuffix("can never start: unreadable"))
    }
}
