import CeleryProtocol
import Testing

@testable import ChardClient
@testable import ChardEngine

struct PoisonBodiesTests {
    private func message(properties: [UInt8]) -> PythonMessage {
        let route = DeliveryInfo(exchange: "", routingKey: "q", redelivered: false)
        return PythonMessage(RawMessage(properties: properties, body: [7]), route)
    }

    @Test func onlyTheMessageOfTwoCrashesIsBlamed() {
        let bodies = PoisonBodies()
        let poison = message(properties: [1])
        let other = message(properties: [2])
        bodies.noteCrash(during: poison, status: "signal 9")
        bodies.noteCrash(during: other, status: "signal 9")
        #expect(bodies.reason(for: poison) == nil)

        bodies.noteCrash(during: poison, status: "signal 11")
        #expect(bodies.reason(for: poison)?.hasSuffix("signal 11") == true)
        #expect(bodies.reason(for: other) == nil)
    }
}
